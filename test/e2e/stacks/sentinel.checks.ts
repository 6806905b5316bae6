import assert from "node:assert/strict";
import type { ClusteredApplication, Member } from "./clustered.ts";

const askSentinel = (member: Member, ...command: readonly string[]) =>
  member.run("redis-cli", "-h", "sentinel", "-p", "26379", ...command);

export const sentinel: ClusteredApplication = {
  name: "sentinel",
  servers: ["redis-master", "redis-replica-1", "redis-replica-2"],

  async assertWhole(member) {
    if (member.service !== "sentinel") {
      const replication = await member.run("redis-cli", "info", "replication");
      assert.match(replication, /connected_slaves:2|master_link_status:up/);
      return;
    }
    const ask = (...command: readonly string[]) =>
      member.run("redis-cli", "-p", "26379", ...command);
    // A server that is known by two addresses would count twice.
    assert.match(await ask("info", "sentinel"), /status=ok,.*slaves=2,sentinels=3/);
    assert.match(await ask("sentinel", "ckquorum", "mymaster"), /^OK 3 usable/);
    assert.doesNotMatch(await ask("sentinel", "replicas", "mymaster"), /s_down|disconnected/);
  },

  async isLeader(server) {
    return (await server.run("redis-cli", "role")).startsWith("master");
  },

  async write(server, value) {
    const master = await askSentinel(server, "sentinel", "get-master-addr-by-name", "mymaster");
    const [address] = master.split("\n");
    // WAIT counts the replicas that have the writes of its own connection.
    const commands = `sadd orders ${value}\\nwait 1 5000\\n`;
    const client = `timeout 10 redis-cli -h ${address}`;
    assert.match(await server.run("sh", "-c", `printf '${commands}' | ${client}`), /^[01]\n[12]$/);
  },

  async read(server) {
    return (await server.run("redis-cli", "smembers", "orders")).split("\n");
  },
};
