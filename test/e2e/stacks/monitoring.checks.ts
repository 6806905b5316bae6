import { type Check, m1, m2, m3 } from "./stack.ts";

export const monitoring: Check = async (t, stack) => {
  const query = (text: string) =>
    `curl -u ada:example ${m2}:9090/api/v1/query --data-urlencode 'query=${text}'`;
  await stack.up();

  for (const node of ["m1", "m2", "m3"]) {
    await stack.expectOutput(
      query(`node_meta{node="${node}"} and on(instance) node_uname_info{nodename="${node}"}`),
      '"service":"monitoring_node-exporter"',
    );
  }
  await t.rejects(stack.runClient(`curl ${m1}:9090`), /error: 401/);

  const before = { tasks: await stack.containers("node-exporter"), seconds: Date.now() / 1_000 };
  stack.edit("prometheus/rules.yml", "< 2", "< 4");
  await stack.up();
  await stack.expectOutput(`curl -u ada:example ${m3}:9093/api/v2/alerts`, "Only 3 nodes");
  t.match(
    await stack.runClient(query(`count(node_meta @ ${before.seconds})`)),
    '"3"',
    "earlier samples are kept",
  );
  t.strictSame(
    await stack.containers("node-exporter"),
    before.tasks,
    "the agents are not restarted",
  );
};
