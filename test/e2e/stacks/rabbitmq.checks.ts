import assert from "node:assert/strict";
import type { ClusteredApplication, Member } from "./clustered.ts";

type Broker = { readonly running: boolean; readonly partitions?: readonly string[] };
type Queue = { readonly leader?: string; readonly online?: readonly string[] };

const queuePath = "queues/%2F/orders";

/** Uses the management API, because each call of `rabbitmqctl` starts an Erlang VM. */
async function request<T>(server: Member, method: string, path: string, body?: object): Promise<T> {
  const response = await server.run(
    ...["curl", "--fail-with-body", "--silent", "--show-error", "--max-time", "10"],
    ...["--user", "admin:carrots", "--request", method, `localhost:15672/api/${path}`],
    ...(body === undefined ? [] : ["--json", JSON.stringify(body)]),
  );
  return JSON.parse(response || "{}");
}

function erlangNodeOf({ service }: Member): string {
  return service.replace("rabbitmq", "rabbit@rabbit-");
}

export const rabbitmq: ClusteredApplication = {
  name: "rabbitmq",
  servers: ["rabbitmq1", "rabbitmq2", "rabbitmq3"],

  async assertWhole(member) {
    const brokers = await request<Broker[]>(member, "GET", "nodes?columns=name,running,partitions");
    const healthy = brokers.filter(({ running, partitions }) => running && !partitions?.length);
    assert.equal(healthy.length, 3, JSON.stringify(brokers));
    for (const queue of await request<Queue[]>(member, "GET", "queues?columns=name,online")) {
      assert.equal(queue.online?.length, 3, JSON.stringify(queue));
    }
  },

  async isLeader(server) {
    const { leader } = await request<Queue>(server, "GET", queuePath);
    return leader === erlangNodeOf(server);
  },

  async moveLeader(leader, successor) {
    const [from, to] = [leader, successor].map((one) => `{'%2F_orders', '${erlangNodeOf(one)}'}`);
    await leader.run("rabbitmqctl", "eval", `ra:transfer_leadership(${from}, ${to}).`);
  },

  async write(server, value) {
    const queue = { durable: true, arguments: { "x-queue-type": "quorum" } };
    await request(server, "PUT", queuePath, queue);
    // The response follows the publisher confirm, which needs a majority of the queue's members.
    const message = { routing_key: "orders", payload: value, payload_encoding: "string" };
    const path = "exchanges/%2F/amq.default/publish";
    const response = await request(server, "POST", path, { ...message, properties: {} });
    assert.deepEqual(response, { routed: true });
  },

  async read(server) {
    const options = { count: 100, ackmode: "ack_requeue_true", encoding: "auto" };
    const path = `${queuePath}/get`;
    const messages = await request<{ payload: string }[]>(server, "POST", path, options);
    return messages.map(({ payload }) => payload);
  },
};
