// The server bus: request rates, connected services, their handlers and the requests in flight.

import { find, get } from "../api.js";
import { lineChart } from "../chart.js";
import { h } from "../dom.js";
import { count, millis, time } from "../format.js";
import { Pager, badge, card, empty, muted, table, tiles } from "../widgets.js";

const MAX_SAMPLES = 300;
const MIN_SAMPLE_INTERVAL_MS = 500;
const SHOWN_REQUESTS = 7;

export class BusPage {
  intervalMs = 1000;
  /** Readings of the request counter, with the rate since the previous reading as `value`. */
  samples = [];

  constructor(refresh) {
    this.nodePager = new Pager(10, refresh);
    this.handlerPager = new Pager(10, refresh);
  }

  async load() {
    const status = await find("bus/status");
    if (!status) return {};
    this.#record(status.metrics.requests);
    const [nodes, services, requests] = await Promise.all(
      ["bus/nodes", "bus/services", `bus/requests?limit=${SHOWN_REQUESTS}`].map(get),
    );
    return { status, nodes, services, requests };
  }

  #record(total) {
    const [at, previous] = [Date.now(), this.samples.at(-1)];
    if (previous && at - previous.at < MIN_SAMPLE_INTERVAL_MS) return;
    // The counter restarts with the broker.
    const value = previous && total >= previous.total ? (1000 * (total - previous.total)) / (at - previous.at) : null;
    this.samples = [...this.samples, { at, total, value }].slice(-MAX_SAMPLES);
  }

  view({ status, nodes, services, requests }) {
    if (!status) return card("Server bus", null, empty("The bus is not running on this broker."));
    const { health, metrics, eventStore } = status;
    const chart = lineChart(this.samples, { label: "Requests per second", format: count });
    return [
      tiles(
        [
          "Status",
          health.up ? "Up" : "Down",
          `port ${health.boundPort}, ${eventStore} event store`,
          health.up ? "good" : "bad",
        ],
        ["Instances", count(health.connectedNodes), `${count(health.availableNodes)} available`],
        ["Requests per second", count(this.samples.at(-1).value), `${count(metrics.requests)} since the start`],
        [
          "Replayed retries",
          count(metrics.replayed),
          `${count(metrics.refused)} refused, ${count(metrics.indeterminate)} indeterminate`,
        ],
      ),
      h("div.columns", {}, card("Request rate", null, chart), requestsCard(requests, metrics)),
      this.#services(nodes),
      this.#handlers(nodes, services),
    ];
  }

  #services(nodes) {
    const pager = this.nodePager;
    const list = table(
      pager.slice(nodes, (node) => `${node.bundleId} ${node.instanceId}`),
      "No services are connected.",
      [
        ["Service", (node) => node.bundleId],
        ["Instance", (node) => node.instanceId],
        ["Version", (node) => node.bundleVersion],
        ["Joined", (node) => time(node.joinedAtMs)],
        [
          "State",
          (node) => [
            node.available ? badge("available", "good") : badge("unavailable"),
            node.degraded && badge("degraded", "warn"),
          ],
        ],
        ["In flight", (node) => count(node.inFlight), "number"],
      ],
    );
    return card("Services", pager.searchBox(), list, pager.controls());
  }

  #handlers(nodes, services) {
    const pager = this.handlerPager;
    const list = table(
      pager.slice(handlers(nodes, services), (row) => `${row.handledPayload} ${row.bundleId}`),
      "No handlers are registered.",
      [
        ["Payload type", (row) => row.handledPayload],
        ["Service", (row) => row.bundleId],
        ["Kind", (row) => row.handlerType ?? "–"],
        ["Component", (row) => row.componentName ?? "–"],
      ],
    );
    return card("Handlers", pager.searchBox(), list, pager.controls());
  }
}

/** Returns the handlers in the catalogue, plus those that an instance registered without describing them. */
function handlers(nodes, services) {
  const key = (row) => JSON.stringify([row.handledPayload, row.bundleId]);
  const described = services.flatMap(({ bundleId, handlers }) => handlers.map((handler) => ({ ...handler, bundleId })));
  const registered = nodes.flatMap(({ bundleId, payloadTypes }) =>
    payloadTypes.map((handledPayload) => ({ bundleId, handledPayload })),
  );
  const others = new Map(registered.map((row) => [key(row), row]));
  described.forEach((row) => others.delete(key(row)));
  return [...described, ...others.values()].sort((a, b) => key(a).localeCompare(key(b)));
}

function requestsCard(requests, { running, queued }) {
  const clipped = (text) => h("div.clipped", { title: text }, text);
  return card(
    "Requests in flight",
    muted(`${count(running)} running, ${count(queued)} queued`),
    table(requests, "No requests are in flight.", [
      ["Payload type", (request) => clipped(request.payloadType)],
      ["Caller", (request) => clipped(request.caller)],
      ["Handler", (request) => clipped(request.handler ?? "–")],
      ["Age", (request) => millis(request.ageMs), "number"],
    ]),
  );
}
