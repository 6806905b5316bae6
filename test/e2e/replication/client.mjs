// client.mjs HOST_NUMBER INTERVAL_MS: commits rows to both databases through this host's published
// ports, and prints a line of JSON for each acknowledgement. It runs until its input ends.

import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const [client, intervalMs] = process.argv.slice(2).map(Number);

function frame(type, body) {
  const length = Buffer.alloc(4);
  length.writeInt32BE(body.length + 4);
  return Buffer.concat([Buffer.from(type), length, Buffer.from(body)]);
}

// Both respond with their container's hostname, which is the node's name.
const protocols = {
  postgres: {
    port: 5432,
    greeting: frame("", "\0\x03\0\0user\0postgres\0\0"),
    insert: (id) =>
      frame("Q", `insert into commits values (${id}) returning pg_read_file('/etc/hostname')\0`),
    end: "Z\0\0\0\x05I",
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
  const chunks = socket.setEncoding("latin1")[Symbol.asyncIterator]();
  const request = async (message) => {
    socket.write(message);
    let response = "";
    while (!response.endsWith(end)) {
      const { value, done } = await chunks.next();
      if (done) throw new Error("closed");
      response += value;
    }
    return response;
  };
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
    for (;;) {
      const socket = connect({ host: "127.0.0.1", port, timeout: 5_000 });
      socket.on("timeout", () => socket.destroy());
      await commitRows(database, socket).catch(() => undefined);
      socket.destroy();
      await sleep(250);
    }
  }),
);
