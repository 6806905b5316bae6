import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import { root } from "../../../scripts/run.ts";
import type { ProbeCluster } from "./cluster.ts";

/** Checks the how-to guides' example files, with a busybox image that needs no registry. */
export async function examples(t: Test, cluster: ProbeCluster): Promise<void> {
  const { hosts, watch } = cluster;
  const variables = join(cluster.directory, "examples.env");
  writeFileSync(variables, "IMAGE=skein-test/web:1\n");
  const skein = (command: string, name: string, ...more: readonly string[]) =>
    cluster.skein(
      command,
      "-f",
      join(root, "examples", `${name}.yaml`),
      "--env-file",
      variables,
      ...more,
    );
  const get = async (from: string, host: string) =>
    await (await cluster.inside(from)).run("wget", "-qO-", `http://${host}/`);
  // The example's own namespace is already in use.
  const connect = ["connect-services", "-n", "example"] as const;
  const all = (command: string) =>
    Promise.all([
      skein(command, ...connect),
      skein(command, "network-policy"),
      skein(command, "share-a-network"),
    ]);
  await all("up");
  t.teardown(() => all("down"));

  await t.test("in the connect-services example, web serves data from db", async (t) => {
    await watch.until("web serves the data", 10_000, async () => {
      const [sample] = await hosts.request([{ host: hosts.address(1), port: 8080 }], 1);
      return sample?.body === "hello from db";
    });
    t.equal(await get("example/web", "store:5432"), "hello from db");
  });

  await t.test("the network policy examples allow and deny what the guide states", async (t) => {
    for (const [from, to, outcome] of [
      ["bank/web", "api", /^hello$/],
      ["bank/api", "db", /^hello$/],
      ["bank/web", "db", /bad address/],
      ["bank/report", "db", /Connection refused/],
      ["audit/check", "api.bank", /^hello$/],
      ["audit/check", "db.bank", /bad address/],
    ] as const) {
      t.match(await get(from, to), outcome, `${from} to ${to}`);
    }
  });
}
