// Client of the admin REST API. Credentials travel in a header, never in a cookie.

const ROOT = new URL("../admin/v2/", import.meta.url);
const CREDENTIALS = "plerion.authorization";
const TIMEOUT_MS = 30_000;

export const session = {
  isSignedIn: () => sessionStorage.getItem(CREDENTIALS) !== null,
  signOut: () => sessionStorage.removeItem(CREDENTIALS),
  signIn(user, secret) {
    const basic = () => btoa(String.fromCodePoint(...new TextEncoder().encode(`${user}:${secret}`)));
    sessionStorage.setItem(CREDENTIALS, user ? `Basic ${basic()}` : `Bearer ${secret.trim()}`);
  },
};

/** Template tag that percent-encodes every interpolated value. */
export function path(literals, ...values) {
  // Browsers resolve dot segments even when they are encoded, which would address another resource.
  const isDotSegment = (value, index) => literals[index].endsWith("/") && /^\.\.?$/.test(value);
  if (values.some(isDotSegment)) throw new Error('A browser cannot address the names "." and ".."');
  return String.raw({ raw: literals }, ...values.map(encodeURIComponent));
}

/** Sends a request and returns the response. On failure it throws an error with the broker's reason and `status`. */
export async function send(method, resource, body) {
  const headers = { "Content-Type": "application/json", "X-Plerion-Forward": "true" };
  if (session.isSignedIn()) headers.Authorization = sessionStorage.getItem(CREDENTIALS);
  const options = { method, headers, body: JSON.stringify(body), signal: AbortSignal.timeout(TIMEOUT_MS) };
  const response = await fetch(new URL(resource, ROOT), options);
  if (response.ok) return response;
  const { reason } = await response.json().catch(() => ({}));
  throw Object.assign(new Error(reason ?? `HTTP ${response.status}`), { status: response.status });
}

export async function get(resource) {
  return (await send("GET", resource)).json();
}

/** Like `get`, but returns null if the resource does not exist. */
export function find(resource) {
  return get(resource).catch((error) => (error.status === 404 ? null : Promise.reject(error)));
}
