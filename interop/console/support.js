// Starts brokers and a browser for one test, and stops them when it ends.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { chromium } from "playwright-core";

const { PLERION_BIN, CHROMIUM, PLERION_SCREENSHOTS } = process.env;
const TIMEOUT_MS = 120_000;
const OFFLINE = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

/** Runs `plerion` to completion and returns its output. */
export async function plerion(...args) {
  return (await promisify(execFile)(PLERION_BIN, args, { env: {}, timeout: TIMEOUT_MS })).stdout;
}

/** Starts `plerion` in the background. */
export function start(t, ...args) {
  const child = spawn(PLERION_BIN, args, { env: {} });
  const closed = once(child, "close");
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (data) => {
      output += data;
      child.emit("output");
    });
  }
  const stop = async () => {
    child.kill("SIGINT");
    return (await closed)[0];
  };
  const expect = async (pattern) => {
    while (!pattern.test(output)) {
      const hasEnded = await Promise.race([once(child, "output").then(() => false), closed]);
      if (hasEnded) assert.match(output, pattern);
    }
    return output.match(pattern);
  };
  t.after(stop);
  return { stop, expect };
}

/** Starts a standalone cluster on free ports. */
export async function standalone(t, brokers, ...settings) {
  const data = mkdtempSync(join(tmpdir(), "plerion-console-"));
  const options = ["brokerServicePort=0", "webServicePort=0", ...settings].map((setting) => `--set=${setting}`);
  const server = start(t, "standalone", `--brokers=${brokers}`, `--data=${data}`, "--log-format=json", ...options);
  t.after(() => rmSync(data, { recursive: true }));
  const [, port, webPort] = await server.expect(
    new RegExp(`^(?:.*?"port":(\\d+),"web_port":(\\d+)\\D){${brokers}}`, "s"),
  );
  return { ...server, url: `pulsar://127.0.0.1:${port}`, web: `http://127.0.0.1:${webPort}` };
}

/** Opens `url` and runs `scenario`. A script error or a request to another origin fails the test. */
export async function browse(url, scenario) {
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: OFFLINE });
  try {
    const page = await browser.newPage({ viewport: { width: 1360, height: 800 } });
    const problems = [];
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("console", (message) => /Content Security Policy/.test(message.text()) && problems.push(message.text()));
    page.on(
      "request",
      (request) => new URL(request.url()).origin !== new URL(url).origin && problems.push(request.url()),
    );
    await page.goto(url);
    await scenario(page, (name) => page.getByRole("region", { name, exact: true })).catch(async (cause) => {
      throw new Error([cause.message, ...problems, await page.locator("body").innerText()].join("\n"), { cause });
    });
    assert.deepEqual(problems, []);
  } finally {
    await browser.close();
  }
}

/** Saves a screenshot if PLERION_SCREENSHOTS names a directory. */
export async function screenshot(page, name) {
  if (PLERION_SCREENSHOTS) await page.screenshot({ path: join(PLERION_SCREENSHOTS, `${name}.png`), fullPage: true });
}
