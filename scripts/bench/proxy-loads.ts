// The request loads of the `proxy` benchmark, with their targets.

/** Typical browser headers, for a request head of 590 bytes. */
const browserHeaders: readonly string[] = [
  "User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/129.0.0.0 Safari/537.36",
  "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8",
  "Accept-Language: en-US,en;q=0.9,de;q=0.8",
  "Accept-Encoding: gzip, deflate, br",
  "Cookie: session=0123456789abcdef0123456789abcdef; theme=dark; _ga=GA1.2.1234567890.1234567890",
  "Referer: https://example.org/some/long/path/page.html",
  "Cache-Control: max-age=0",
  "Upgrade-Insecure-Requests: 1",
  "Sec-Fetch-Mode: navigate",
  "Sec-Fetch-Site: same-origin",
];

export type PeerName = "haproxy" | "caddy" | "nginx";

export type ProxyLoad = {
  readonly name: string;
  readonly protocol: "http" | "https" | "h2";
  readonly bodyBytes: number;
  readonly connections: number;
  readonly headers: readonly string[];
  /** The peers and the target ratios in requests per CPU second. Null is informational. */
  readonly targets: Readonly<Partial<Record<PeerName, number | null>>>;
};

export const small: ProxyLoad = {
  name: "keep-alive",
  protocol: "http",
  bodyBytes: 1_024,
  connections: 64,
  headers: [],
  targets: { haproxy: 0.95, caddy: 2.5, nginx: null },
};

const close = ["Connection: close"];

export const loads: readonly ProxyLoad[] = [
  small,
  { ...small, name: "browser", headers: browserHeaders, targets: { haproxy: 0.9 } },
  { ...small, name: "100k", bodyBytes: 102_400, targets: { haproxy: 0.8, caddy: 1.9 } },
  { ...small, name: "1m", bodyBytes: 1_048_576, connections: 16, targets: { haproxy: null } },
  { ...small, name: "close", headers: close, targets: { haproxy: 0.6, caddy: 1.3 } },
  { ...small, name: "tls", protocol: "https", targets: { haproxy: 0.85 } },
  { ...small, name: "tls-close", protocol: "https", headers: close, targets: { haproxy: 0.8 } },
  { ...small, name: "h2", protocol: "h2", connections: 16, targets: { caddy: 1, haproxy: null } },
];
