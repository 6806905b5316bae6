// Holds Leases as client-go does: each has its own connection, and is renewed with one PUT. Prints
// the milliseconds of each renewal, and exits with the first failure or the end of its input.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Agent, request } from "node:https";
import { hostname } from "node:os";
import { text } from "node:stream/consumers";
import { setInterval, setTimeout as sleep } from "node:timers/promises";

const [host, accountDirectory, ...numbers] = process.argv.slice(2);
const [count = 0, periodMs = 0] = numbers.map(Number);
const ca = readFileSync(`${accountDirectory}/ca.crt`);
const headers = {
  authorization: `Bearer ${readFileSync(`${accountDirectory}/token`, "utf8")}`,
  "content-type": "application/json",
};

async function hold(name: string): Promise<void> {
  const agent = new Agent({ ca, keepAlive: true });
  const path = `/apis/coordination.k8s.io/v1/namespaces/default/leases/${name}`;
  let lease = {
    apiVersion: "coordination.k8s.io/v1",
    kind: "Lease",
    metadata: { name },
    spec: { holderIdentity: name, leaseDurationSeconds: 15, renewTime: "" },
  };
  for await (const _ of setInterval(periodMs)) {
    const startMs = performance.now();
    lease.spec.renewTime = new Date().toISOString().replace("Z", "000Z");
    const sent = request({ host, path, method: "PUT", headers, agent }).end(JSON.stringify(lease));
    const [response] = await once(sent, "response");
    const body = await text(response);
    if (response.statusCode >= 300) throw new Error(body);
    lease = JSON.parse(body);
    process.stdout.write(`${performance.now() - startMs}\n`);
  }
}

process.stdin.resume().once("end", () => process.exit());
// Spread over the period, so that no two renewals share a write to the log.
await Promise.all(
  Array.from({ length: count }, (_, i) =>
    sleep((i * periodMs) / count).then(() => hold(`${hostname()}-${process.pid}-${i}`)),
  ),
);
