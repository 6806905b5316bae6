import { Socket } from "node:net";
import t from "tap";
import { Balancer } from "../../../../src/proxy/balancer/balancer.ts";
import { tunnelTimeoutMs } from "../../../../src/proxy/io/limits.ts";
import { findEndpoint } from "../../../../src/proxy/io/upstream/find-endpoint.ts";
import { LocalUsage } from "../../../../src/proxy/io/upstream/local-usage.ts";
import { UpstreamEndpoint } from "../../../../src/proxy/io/upstream/upstream-endpoint.ts";
import { createProxyContext } from "../../fixtures/context.ts";
import { remote } from "../../fixtures/harness.ts";

/** Every dial takes its full timeout. Only `good` accepts, and `old` has left the table. */
async function search(...names: string[]) {
  const dialled: string[] = [];
  const usage = new LocalUsage();
  const context = createProxyContext({ nowMs: () => dialled.length * tunnelTimeoutMs, usage });
  context.dialer.dial = ({ taskId }) => {
    dialled.push(taskId);
    return taskId === "good" ? Promise.resolve(new Socket()) : Promise.reject(new Error("late"));
  };
  const endpoints = names.map((name) => new UpstreamEndpoint(remote(name, "n2", 1), usage));
  endpoints.find(({ taskId }) => taskId === "old")?.retire();
  const balancer = new Balancer(endpoints, 0);
  const found = await findEndpoint({ balancer }, context, { tried: new Set() });
  return { found: found?.endpoint.taskId, attempts: dialled.length };
}

t.test("findEndpoint reaches a working replica after slow failures", async (t) => {
  t.strictSame(await search("a", "b", "good"), { found: "good", attempts: 3 });
  t.strictSame(await search("old", "a", "b", "good"), { found: "good", attempts: 4 });
});

t.test("findEndpoint gives up past its deadline after three replicas, or after all", async (t) => {
  t.strictSame(await search("a", "b", "c", "good"), { found: undefined, attempts: 3 });
  t.strictSame(await search("a", "b"), { found: undefined, attempts: 2 });
});
