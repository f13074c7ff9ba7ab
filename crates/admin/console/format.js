// Formatting of numbers and times. A missing value is a dash.

const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

const orDash = (format) => (value) => (Number.isFinite(value) ? format(value) : "–");

export const count = orDash((value) =>
  value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0, signDisplay: "negative" }),
);
export const ratio = orDash((value) => value.toFixed(2));
export const time = orDash((millis) => new Date(millis).toLocaleTimeString("en-GB"));
export const dateTime = orDash((millis) => new Date(millis).toLocaleString());
export const millis = orDash((value) => `${count(value)} ms`);
export const messageRate = orDash((value) => `${count(value)} msg/s`);
export const byteRate = orDash((value) => `${bytes(value)}/s`);

export const bytes = orDash((value) => {
  const exponent = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), BYTE_UNITS.length - 1);
  return `${count(value / 1024 ** exponent)} ${BYTE_UNITS[exponent]}`;
});

export function sum(items, value) {
  return items.reduce((total, item) => total + value(item), 0);
}
