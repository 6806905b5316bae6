// client.mjs HOST_NUMBER INTERVAL_MS [ADDRESS DATABASE]: commits rows, by default to both databases
// through this host's published ports, and prints a line of JSON for each acknowledgement.
// It runs until its input ends.

import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { openSession, postgresEnd, postgresFrame, postgresGreeting } from "./sql-session.mjs";

const [client, intervalMs] = process.argv.slice(2).map(Number);
const [host = "127.0.0.1", only] = process.argv.slice(4);

// Both respond with their container's hostname, which is the node's name.
const protocols = {
  postgres: {
    port: 5432,
    greeting: postgresGreeting,
    insert: (id) =>
      postgresFrame(
        "Q",
        `insert into commits values (${id}) returning pg_read_file('/etc/hostname')\0`,
      ),
    end: postgresEnd,
    acknowledgement: /m(\d+)\n.*INSERT 0 1.Z/s,
  },
  sqlite: {
    port: 5433,
    greeting: "select 'end';\n",
    insert: (id) =>
      `insert into commits (id) values (${id});\nselect readfile('/etc/hostname') || 'end';\n`,
    end: "end\n",
    acknowledgement: /^m(\d+)\n/,
  },
};

async function commitRows(database, socket) {
  const { greeting, insert, end, acknowledgement } = protocols[database];
  const request = openSession(socket, end);
  await request(greeting);
  for (;;) {
    const sentMs = Date.now();
    const id = sentMs * 10 + client;
    const server = Number(acknowledgement.exec(await request(insert(id)))?.[1]);
    if (!server) return;
    process.stdout.write(`${JSON.stringify({ database, id, server, sentMs, atMs: Date.now() })}\n`);
    await sleep(Math.max(2, sentMs + intervalMs - Date.now()));
  }
}

process.stdin.on("end", () => process.exit()).resume();
await Promise.all(
  Object.entries(protocols).map(async ([database, { port }]) => {
    if (only !== undefined && database !== only) return;
    for (;;) {
      const socket = connect({ host, port, timeout: 5_000 });
      socket.on("timeout", () => socket.destroy());
      await commitRows(database, socket).catch(() => undefined);
      socket.destroy();
      await sleep(250);
    }
  }),
);
