import { spawn } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import type { TLSSocket } from "node:tls";
import packet from "dns-packet";
import { certificateCrypto } from "../../../src/features/certificates/io/certificate-crypto.ts";

/**
 * Simulates the internet for certificate tests: Debian's pebble behind a counting, fault-injecting
 * proxy, a DNS server and HTTP clients. It is a program so that it can run beside test hosts. See
 * outside.ts.
 */

export type Setup = {
  readonly address: string;
  readonly directory: string;
  readonly ports: Readonly<Record<"dns" | "http" | "https", number>>;
};
export type Actions = typeof actions;
type ClientRequest = {
  address: string;
  host: string;
  path?: string;
  ca?: string;
  session?: string;
};

const { address, directory, ports }: Setup = JSON.parse(process.argv[2] ?? "");
const file = (name: string) => join(directory, name);
const authority = await certificateCrypto.newAuthority("outside");
const own = await certificateCrypto.sign(authority, address, Date.now());
const ca = authority.rootPem;
const names = new Map<string, readonly string[]>();
const seen = {
  accounts: 0,
  orders: 0,
  finalized: 0,
  turnedAway: 0,
  held: 0,
  tokens: [] as string[],
};
/** For a path, matching requests reach the issuer but their responses are lost. */
let fault: "none" | "away" | "limit" | `/${string}` = "none";

const dns = createSocket("udp4").bind(ports.dns, address);
dns.on("message", (message, from) => {
  const { id, questions = [] } = packet.decode(message);
  const answers = questions.flatMap(({ type, name }): packet.Answer[] => {
    const record = file(`${name}.`);
    if (type === "TXT" && existsSync(record)) return [{ type, name, data: readFileSync(record) }];
    const all = names.get(name) ?? names.get(name.replace(/^[^.]+/, "*")) ?? [];
    return type === "A" ? all.map((data) => ({ type, name, data })) : [];
  });
  const flags = packet.AUTHORITATIVE_ANSWER | packet.RECURSION_AVAILABLE;
  const response = packet.encode({ type: "response", id, flags, questions, answers });
  dns.send(response, from.port, from.address);
});

const pebble = {
  listenAddress: `${address}:14001`,
  managementListenAddress: `${address}:14002`,
  certificate: file("pebble.pem"),
  privateKey: file("pebble.pem"),
  httpPort: ports.http,
  tlsPort: ports.https,
  certificateValidityPeriod: 6 * 86_400,
};
writeFileSync(file("issuer-ca.pem"), ca);
writeFileSync(pebble.certificate, own.chainPem + own.keyPem);
writeFileSync(file("pebble.json"), JSON.stringify({ pebble }));
const flags = ["-config", file("pebble.json"), "-dnsserver", `${address}:${ports.dns}`];
const env = { PEBBLE_VA_NOSLEEP: "1", PEBBLE_AUTHZREUSE: "0", PEBBLE_WFE_ORDERS_PER_PAGE: "100" };
const child = spawn("setpriv", ["--pdeathsig", "KILL", "pebble", ...flags], {
  env: { ...env, PATH: "/usr/bin" },
  stdio: "ignore",
});
child.on("exit", () => process.exit(1));

async function send(outgoing: http.ClientRequest, body = "") {
  const [response] = (await once(outgoing.end(body), "response")) as [http.IncomingMessage];
  return {
    status: response.statusCode ?? 0,
    headers: response.headers,
    body: await text(response),
  };
}

async function front(request: http.IncomingMessage, response: http.ServerResponse) {
  const { url: path = "", method, headers } = request;
  const isOrder = path === "/order-plz";
  if (fault === "away" || (fault === "limit" && isOrder)) {
    seen.turnedAway += 1;
    if (fault === "away") return response.destroy();
    const problem = { type: "urn:ietf:params:acme:error:rateLimited", detail: "too many orders" };
    return response.writeHead(429, { "retry-after": "7200" }).end(JSON.stringify(problem));
  }
  const body = await text(request);
  const to = { host: address, port: 14001, ca, path, method, headers };
  const upstream = await send(https.request(to), body);
  if (upstream.status < 300) {
    if (path === "/sign-me-up" && upstream.status === 201) seen.accounts += 1;
    if (isOrder) seen.orders += 1;
    if (path.startsWith("/finalize-order/")) seen.finalized += 1;
    if (path.startsWith("/chalZ/")) seen.tokens.push(JSON.parse(upstream.body).token);
    if (path.startsWith(fault)) return seen.held++;
  }
  return response.writeHead(upstream.status, upstream.headers).end(upstream.body);
}
https
  .createServer({ cert: own.chainPem, key: own.keyPem }, (request, response) => {
    front(request, response).catch(() => response.destroy());
  })
  .listen(14000, address);

async function rootOfPebble(): Promise<string> {
  const get = (port: number, path: string) =>
    send(https.request({ host: address, port, path, ca }));
  for (;;) {
    const [root] = await Promise.all([get(14002, "/roots/0"), get(14001, "/dir")]).catch(() => []);
    if (root !== undefined) return root.body;
    await sleep(50);
  }
}
const root = await rootOfPebble();

const target = ({ address, host, path }: ClientRequest) => ({
  host: address,
  path,
  headers: { host },
  agent: false,
  signal: AbortSignal.timeout(20_000),
});

const actions = {
  point: (name: string, addresses: readonly string[]) => void names.set(name, addresses),
  fail: (mode: typeof fault) => {
    fault = mode;
  },
  seen: () => seen,
  /** The CA of the certificates that pebble issues. */
  root: () => root,
  http: (request: ClientRequest) => send(http.request({ ...target(request), port: ports.http })),
  /** Trusts pebble's root by default. A failure has status 0 and the error as its body. */
  https: async (request: ClientRequest) => {
    const tls = { serial: "", session: "", isResumed: false };
    const resumed = request.session && { session: Buffer.from(request.session, "base64") };
    const to = { ...target(request), port: ports.https, ca: request.ca ?? root, ...resumed };
    const outgoing = https.request(to).on("socket", (plain) => {
      const socket = plain as TLSSocket;
      socket.on("session", (session) => {
        tls.session = session.toString("base64");
      });
      socket.on("secureConnect", () => {
        tls.serial = socket.getPeerCertificate().serialNumber;
        tls.isResumed = socket.isSessionReused();
      });
    });
    const upstream = await send(outgoing).catch((error) => ({ status: 0, body: String(error) }));
    return { ...upstream, ...tls };
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [id, name, args]: [number, keyof Actions, unknown[]] = JSON.parse(line);
  const result = Promise.resolve(Reflect.apply(actions[name], undefined, args));
  void result.then((value) => console.log(JSON.stringify([id, value])));
}
process.exit();
