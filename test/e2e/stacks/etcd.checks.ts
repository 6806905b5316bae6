import assert from "node:assert/strict";
import type { ClusteredApplication, Member } from "./clustered.ts";

/** Reads the simple format, because member ids are too large for JSON's numbers. */
async function readStatus(server: Member) {
  const [, id = "", , , isLeader] = (await server.run("etcdctl", "endpoint", "status")).split(", ");
  return { id, isLeader: isLeader === "true" };
}

export const etcd: ClusteredApplication = {
  name: "etcd",
  servers: ["etcd1", "etcd2", "etcd3"],

  async assertWhole(member) {
    const health = await member.run("etcdctl", "endpoint", "health", "--cluster");
    assert.equal(health.match(/ is healthy/g)?.length, 3, health);
  },

  async isLeader(server) {
    return (await readStatus(server)).isLeader;
  },

  async moveLeader(leader, successor) {
    await leader.run("etcdctl", "move-leader", (await readStatus(successor)).id);
  },

  async write(server, value) {
    await server.run("etcdctl", "put", `orders/${value}`, value);
  },

  async read(server) {
    const values = await server.run("etcdctl", "get", "--prefix", "orders/", "--print-value-only");
    return values.split("\n");
  },
};
