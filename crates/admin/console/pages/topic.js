// One topic: its rates, subscriptions and clients, with peeking and cursor resets.

import { find, get, path, send } from "../api.js";
import { h } from "../dom.js";
import { byteRate, bytes, count, dateTime, messageRate } from "../format.js";
import { Pager, badge, button, card, confirmed, table, tiles } from "../widgets.js";
import { breadcrumbs, totalBacklog } from "./browse.js";

const PEEKED_ENTRIES = 10;
const REDELIVERED = "Retained messages from there on are delivered again; older ones count as acknowledged.";
const minutesAgo = (minutes) => () => `resetcursor/${Date.now() - minutes * 60_000}`;
const RESETS = [
  {
    label: "the earliest message",
    route: () => "resetcursor",
    body: "earliest",
    effect: "All retained messages are delivered again.",
  },
  { label: "1 day ago", route: minutesAgo(1440), effect: REDELIVERED },
  { label: "1 hour ago", route: minutesAgo(60), effect: REDELIVERED },
  { label: "5 minutes ago", route: minutesAgo(5), effect: REDELIVERED },
  { label: "the end", route: () => "skip_all", effect: "Its whole backlog is discarded." },
];

export class TopicPage {
  intervalMs = 1000;
  peeked = null;
  notice = null;

  constructor(refresh, tenant, namespace, domain, name) {
    Object.assign(this, { refresh, tenant, namespace, name, isPersistent: domain !== "non-persistent" });
    this.subscriptionPager = new Pager(10, refresh);
    this.clientPager = new Pager(10, refresh);
  }

  get #resource() {
    return path`${this.isPersistent ? "persistent" : "non-persistent"}/${this.tenant}/${this.namespace}/${this.name}`;
  }

  load() {
    return get(`${this.#resource}/stats`);
  }

  view(stats) {
    const subscriptions = Object.entries(stats.subscriptions).map(([name, fields]) => ({ ...fields, name }));
    return [
      breadcrumbs(this.tenant, this.namespace, this.name),
      tiles(
        ["In", messageRate(stats.msgRateIn), byteRate(stats.msgThroughputIn)],
        ["Out", messageRate(stats.msgRateOut), byteRate(stats.msgThroughputOut)],
        ["Backlog", count(totalBacklog(stats)), bytes(stats.backlogSize)],
        ["Storage", bytes(stats.storageSize), `served by ${stats.ownerBroker}`],
      ),
      this.notice && h("p.notice", { class: this.notice.tone, role: "status" }, this.notice.text),
      this.#subscriptions(subscriptions),
      this.peeked && messagesCard(this.peeked),
      this.#clients(stats.publishers, subscriptions),
    ];
  }

  #subscriptions(subscriptions) {
    const pager = this.subscriptionPager;
    const list = table(
      pager.slice(subscriptions, (row) => row.name),
      "No subscriptions.",
      [
        ["Name", (row) => row.name],
        ["Type", (row) => row.type],
        ["Consumers", (row) => count(row.consumers.length), "number"],
        ["Out", (row) => messageRate(row.msgRateOut), "number"],
        ["Backlog", (row) => count(row.msgBacklog), "number"],
        ["Unacknowledged", (row) => count(row.unackedMessages), "number"],
        ["Actions", (row) => this.isPersistent && this.#actions(row.name), "number"],
      ],
    );
    return card("Subscriptions", pager.searchBox(), list, pager.controls());
  }

  #actions(subscription) {
    const onchange = ({ target }) => {
      const reset = RESETS[target.selectedIndex - 1];
      target.selectedIndex = 0;
      this.#attempt(() => this.#reset(subscription, reset));
    };
    const options = [{ label: "Reset to…" }, ...RESETS].map(({ label }) => h("option", {}, label));
    return [
      button("Peek", () => this.#attempt(() => this.#peek(subscription))),
      " ",
      h("select", { "aria-label": "Reset to", onchange }, options),
    ];
  }

  #clients(producers, subscriptions) {
    const consumers = ({ name, consumers }) =>
      consumers.map((client) => ({
        ...client,
        name: client.consumerName,
        role: `consumer of ${name}`,
        rate: client.msgRateOut,
      }));
    const clients = [
      ...producers.map((client) => ({
        ...client,
        name: client.producerName,
        role: "producer",
        rate: client.msgRateIn,
      })),
      ...subscriptions.flatMap(consumers),
    ];
    const pager = this.clientPager;
    const list = table(
      pager.slice(clients, (row) => `${row.name} ${row.role} ${row.address}`),
      "No clients are connected.",
      [
        ["Role", (row) => row.role],
        ["Name", (row) => row.name],
        ["Address", (row) => row.address],
        ["Version", (row) => row.clientVersion],
        ["Rate", (row) => messageRate(row.rate), "number"],
      ],
    );
    return card("Clients", pager.searchBox(), list, pager.controls());
  }

  async #attempt(operation) {
    this.notice = null;
    try {
      await operation();
    } catch (error) {
      this.notice = { tone: "bad", text: error.message };
    }
    this.refresh();
  }

  async #peek(subscription) {
    const entry = (_, index) =>
      find(this.#resource + path`/subscription/${subscription}/position/${index + 1}?format=json`);
    const entries = await Promise.all(Array.from({ length: PEEKED_ENTRIES }, entry));
    this.peeked = { subscription, messages: entries.flatMap((messages) => messages ?? []) };
  }

  async #reset(subscription, { label, route, body, effect }) {
    if (!(await confirmed(`Reset subscription “${subscription}” of “${this.name}” to ${label}? ${effect}`))) return;
    await send("POST", this.#resource + path`/subscription/${subscription}/` + route(), body);
    this.peeked = null;
    this.notice = { tone: "good", text: `Reset “${subscription}” to ${label}.` };
  }
}

function messagesCard({ subscription, messages }) {
  const payload = (row) => [
    row.encoding === "hex" && badge("hex"),
    row.truncated && badge("truncated"),
    h("pre", {}, row.payload),
  ];
  return card(
    "Oldest unacknowledged messages",
    badge(subscription),
    table(messages, "The backlog is empty.", [
      ["ID", (row) => row.id],
      ["Published", (row) => dateTime(row.publishTime)],
      ["Key", (row) => row.key],
      ["Size", (row) => bytes(row.size), "number"],
      ["Payload", payload],
    ]),
  );
}
