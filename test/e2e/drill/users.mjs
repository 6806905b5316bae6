// users.mjs JSON: the users outside the cluster. They request pages and commit rows through every
// node and the floating address, and receive notifications. Each result is a line of JSON: see
// `Observation` in checker.ts.

import { once } from "node:events";
import { createServer, get } from "node:http";
import { connect } from "node:net";
import { json, text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import {
  openSession,
  postgresEnd,
  postgresFrame,
  postgresGreeting,
} from "../replication/sql-session.mjs";

const { hosts, addresses, receiver } = JSON.parse(process.argv[2]);
const requestIntervalMs = 200;
const commitIntervalMs = 500;
const timeoutMs = 10_000;
/** After an upgrade, the old proxy keeps a connection for twice as long. */
const connectionLifetimeMs = 300_000;
let lastId = 0;

function report(observation) {
  process.stdout.write(`${JSON.stringify(observation)}\n`);
}

function describeFailure(error, openedMs) {
  return { message: error.message, openedMs, closedMs: Date.now(), status: error.cause?.status };
}

async function requestPage(format, via) {
  const request = { kind: "request", format, via, atMs: Date.now() };
  const headers = { host: addresses[format].host };
  const options = {
    host: hosts[via],
    headers,
    agent: false,
    signal: AbortSignal.timeout(timeoutMs),
  };
  try {
    const [response] = await once(get(options), "response");
    const body = await text(response);
    const status = response.statusCode;
    if (status !== 200) throw new Error(`${status} ${body}`, { cause: { status } });
    const [version, replica] = body.trim().split(" ");
    report({ ...request, version: Number(version), replica });
  } catch (error) {
    report({ ...request, failure: describeFailure(error, request.atMs) });
  }
}

/** Keeps one connection until it fails or is old, as a connection pool would. */
async function commitRows(format, via) {
  for (;;) {
    const socket = connect({
      host: hosts[via],
      port: addresses[format].databasePort,
      timeout: timeoutMs,
    });
    socket.on("timeout", () => socket.destroy(new Error("timed out")));
    const send = openSession(socket, postgresEnd);
    const openedMs = Date.now();
    let atMs = openedMs;
    try {
      await send(postgresGreeting);
      while (atMs < openedMs + connectionLifetimeMs) {
        atMs = Date.now();
        lastId += 1;
        const id = lastId;
        const query = `insert into commits values (${id}) returning 'v' || pg_read_file('/version')`;
        const response = await send(postgresFrame("Q", `${query}\0`));
        const version = /v(\d+)\n.*INSERT 0 1.Z/s.exec(response)?.[1];
        if (version === undefined) throw new Error(response);
        const row = { id, atMs: Date.now() };
        report({ kind: "commit", format, via, atMs, row, version: Number(version) });
        await sleep(commitIntervalMs);
      }
    } catch (error) {
      report({ kind: "commit", format, via, atMs, failure: describeFailure(error, openedMs) });
    }
    socket.destroy();
    await sleep(commitIntervalMs);
  }
}

const firing = new Map();
createServer(async (request, response) => {
  for (const alert of (await json(request)).alerts) {
    if (alert.status === "firing") firing.set(alert.id, { ...alert, cause: alert.summary });
    else firing.delete(alert.id);
  }
  response.end();
}).listen(receiver);
setInterval(() => {
  report({ kind: "notifications", atMs: Date.now(), alerts: [...firing.values()] });
}, 1_000);

for (const format of Object.keys(addresses)) {
  for (const via of Object.keys(hosts)) {
    setInterval(() => requestPage(format, via), requestIntervalMs);
    void commitRows(format, via);
  }
}
process.stdin.on("end", () => process.exit()).resume();
