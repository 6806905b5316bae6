import { type Check, m1, m2, m3 } from "./stack.ts";

export const webapp: Check = async (t, stack) => {
  const replicasOf = (title: string) => `curl '${m2}/?[1-12]' | sort -u | grep -c '^${title} on'`;
  await stack.up();

  await stack.expectOutput(replicasOf("Links 1.0"), /^3$/);
  await stack.runClient(`curl ${m1}/links -d url=wool.test`);
  t.strictSame(await stack.findHosts("app"), [1, 2, 3], "an image built on one node runs on all");

  const database = await stack.containers("db");
  stack.edit("app/app.py", "Links", "Bookmarks");
  await stack.skein("up", "--build");
  await stack.expectOutput(replicasOf("Bookmarks 1.0"), /^3$/);
  t.equal(await stack.runClient(`curl ${m3}/links`), '["wool.test"]');
  t.strictSame(await stack.containers("db"), database, "the database is not restarted");

  await stack.skein("rollback", "app");
  await stack.expectOutput(replicasOf("Links 1.0"), /^3$/);

  await stack.powerCycle();
  await stack.expectOutput(replicasOf("Links 1.0"), /^3$/);
  await stack.expectOutput(`curl ${m1}/links`, "wool.test");
};
