// An HTTP load client outside the cluster. Reads one JSON job from argv and prints one JSON result:
// `{ targets: [{ host, port, hostHeader? }], intervalMs, count?, keepAlive?, isMixed? }`
// Without `count` it runs until stdin closes. Targets are used round-robin. Each request may take
// `timeoutMs` (default 5000). In a mixed load, half are POSTs and half use no keep-alive.
import http from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

const job = JSON.parse(process.argv[2]);
const agent = job.keepAlive ? new http.Agent({ keepAlive: true, maxSockets: 4 }) : false;
const startedAt = Date.now();
const samples = [];
let isOver = false;
if (job.count === undefined) {
  process.stdin.resume();
  process.stdin.on("end", () => {
    isOver = true;
  });
}

function send({ host, port, hostHeader }, { method, isKept }) {
  const from = performance.now();
  const atMs = Date.now() - startedAt;
  const { promise, resolve } = Promise.withResolvers();
  const done = (result) =>
    resolve({
      atMs,
      tookMs: Math.round(performance.now() - from),
      target: host,
      method,
      isKept,
      ...result,
    });
  const headers = hostHeader === undefined ? {} : { host: hostHeader };
  // Covers the whole request. A socket's own timeout would start only once it is connected.
  const signal = AbortSignal.timeout(job.timeoutMs ?? 5_000);
  const failed = (error) =>
    done({ error: signal.aborted ? "timed out" : (error.code ?? error.message) });
  const options = { host, port, method, headers, agent: isKept && agent, signal };
  const request = http.request(options, (response) => {
    let body = "";
    response.on("data", (chunk) => {
      body += chunk;
    });
    response.on("end", () => done({ status: response.statusCode, body: body.trim() }));
    response.on("error", failed);
  });
  request.on("error", failed).end(method === "POST" ? "an order" : undefined);
  return promise;
}

const pending = new Set();
for (let i = 0; !isOver && (job.count === undefined || i < job.count); i += 1) {
  const target = job.targets[i % job.targets.length];
  const round = job.isMixed ? Math.floor(i / job.targets.length) : 0;
  const kind = {
    method: round % 2 === 0 ? "GET" : "POST",
    isKept: agent !== false && round % 4 < 2,
  };
  const one = send(target, kind).then((sample) => {
    // Signals to the parent that the load has started. JSON may begin with a newline.
    if (samples.length === 0) process.stdout.write("\n");
    samples.push(sample);
    pending.delete(one);
  });
  pending.add(one);
  // Open loop, like real clients: the next request does not wait for the last response. A mixed
  // load also catches up after late timers.
  const waitMs = job.isMixed ? startedAt + (i + 1) * job.intervalMs - Date.now() : job.intervalMs;
  if (job.intervalMs === 0) await one;
  else if (waitMs > 0 || i % 10 === 0) await sleep(Math.max(0, waitMs));
}
await Promise.all(pending);
samples.sort((a, b) => a.atMs - b.atMs);
process.stdout.write(JSON.stringify(samples));
