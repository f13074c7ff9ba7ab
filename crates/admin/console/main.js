// The shell: routing, polling, errors and signing in.
//
// A page has `intervalMs`, an async `load()` and a `view(data)` of what was loaded. It calls `refresh` after the user
// has changed its state.

import { session } from "./api.js";
import { render } from "./dom.js";
import { BalancePage } from "./pages/balance.js";
import { NamesPage, NamespacePage } from "./pages/browse.js";
import { BusPage } from "./pages/bus.js";
import { TopicPage } from "./pages/topic.js";

const select = (selector) => document.querySelector(selector);
const [main, signIn, signOut] = ["main", "#sign-in", "#sign-out"].map(select);

let page;
let timer;
let latestRefresh = 0;

function createPage(section, names) {
  if (section === "bus") return new BusPage(refresh);
  if (section !== "topics") return new BalancePage(refresh);
  if (names.length < 2) return new NamesPage(refresh, ...names);
  return names.length < 4 ? new NamespacePage(refresh, ...names) : new TopicPage(refresh, ...names);
}

function route() {
  try {
    return (location.hash.slice(2) || "balance").split("/").map(decodeURIComponent);
  } catch {
    return ["balance"];
  }
}

function navigate() {
  const [section, ...names] = route();
  for (const link of document.querySelectorAll("header a"))
    link.ariaCurrent = link.hash === `#/${section}` ? "page" : null;
  main.replaceChildren();
  page = createPage(section, names);
  refresh();
}

async function refresh() {
  clearTimeout(timer);
  const thisRefresh = ++latestRefresh;
  let error = null;
  try {
    const data = await page.load();
    if (thisRefresh === latestRefresh) render(main, page.view(data));
  } catch (thrown) {
    error = thrown;
  }
  if (thisRefresh !== latestRefresh) return;
  showStatus(error);
  // Polling pauses while nobody is looking, and while it would only repeat a denial.
  if (signIn.hidden && !document.hidden) timer = setTimeout(refresh, page.intervalMs);
}

function showStatus(error) {
  const isDenied = [401, 403].includes(error?.status);
  const message = error && (session.isSignedIn() || !isDenied) ? `Failed to refresh: ${error.message}` : "";
  Object.assign(select("#error"), { textContent: message, hidden: !message });
  Object.assign(select("#connection"), {
    textContent: error ? "Not updating" : "Live",
    className: `badge ${error ? "bad" : "good"}`,
  });
  main.classList.toggle("stale", error !== null);
  main.hidden = isDenied;
  signIn.hidden = !isDenied;
  signOut.hidden = !session.isSignedIn();
}

signIn.addEventListener("submit", (event) => {
  event.preventDefault();
  session.signIn(signIn.elements.user.value, signIn.elements.secret.value);
  signIn.reset();
  navigate();
});
signOut.addEventListener("click", () => {
  session.signOut();
  navigate();
});
document.addEventListener("visibilitychange", refresh);
window.addEventListener("hashchange", navigate);
navigate();
