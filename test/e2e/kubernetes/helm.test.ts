// The life cycle of the example chart, with real Helm.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../../scripts/run.ts";
import { collect } from "../test-hosts.ts";
import { KubeCluster, kubeClusterUnavailable, outputOf } from "./cluster.ts";

const timeout = 900_000;
t.setTimeout(timeout);

t.test(
  "Helm installs, upgrades, rolls back, tests and uninstalls across a leader change",
  { skip: kubeClusterUnavailable("helm") ?? false, timeout },
  async (t) => {
    const cluster = await KubeCluster.start(t, 3);
    const { hosts, watch } = cluster;
    const images = { web: "skein-test/web:1", postgres: "skein-test/postgres:1" };
    await cluster.loadImage(images.postgres);
    const values = join(cluster.directory, "values.json");
    // Incompressible, so that the release's Secret is close to its limit of 1 MiB.
    writeFileSync(
      values,
      JSON.stringify({ images, padding: randomBytes(740_000).toString("base64") }),
    );
    const chart = `notes ${join(root, "examples/kubernetes/notes")} -f ${values} --wait`;
    const helm = async (words: string) => {
      const argv = [
        "helm",
        "--kube-context",
        cluster.nextContext(),
        "-n",
        "notes",
        ...words.split(" "),
      ];
      return outputOf(argv, await collect(cluster.open(...argv)));
    };
    const targets = [1, 2, 3].map((n) => ({
      host: hosts.address(n),
      port: 80,
      hostHeader: "notes.localhost",
    }));
    const untilPage = (...lines: string[]) =>
      watch.until(`the page is ${lines.join(", ")}`, 60_000, async () =>
        (await hosts.request(targets, 12)).every(({ body }) => body?.trim() === lines.join("\n")),
      );

    await helm(`install ${chart} --create-namespace`);
    t.match(await cluster.kubectl("get pvc -n notes"), /data-notes-db-0 +Bound/);
    await cluster.sh(
      "-n notes notes-db-0",
      `psql -U postgres -c "INSERT INTO notes (text) VALUES ('keep me')"`,
    );
    const notes = ["migrated to revision 1", "keep me"];
    await untilPage("Notes", ...notes);

    const leader = await watch.leader(1);
    cluster.targets = [1, 2, 3].filter((number) => number !== leader);
    const load = hosts.startLoad({ targets, intervalMs: 20, timeoutMs: 15_000 });
    await load.started;
    const changeLeader = async () => {
      await cluster.kubectl(
        "wait -n notes --for=jsonpath={.metadata.generation}=2 deployment/notes-web --timeout=180s",
      );
      await hosts.signalDaemon(leader, "SIGKILL");
      await watch.until("another node leads", 60_000, async () =>
        cluster.targets.includes(await watch.leader(cluster.targets[0] ?? 0).catch(() => 0)),
      );
      hosts.startDaemon(leader);
    };
    await Promise.all([helm(`upgrade ${chart} --set title=Second`), changeLeader()]);
    notes.push("migrated to revision 2");
    await untilPage("Second", ...notes);
    await watch.untilReady();
    cluster.targets = [1, 2, 3];
    await helm("rollback notes --wait");
    await untilPage("Notes", ...notes);
    const samples = await load.stop();
    t.ok(samples.length > 100, `${samples.length} requests were sent`);
    t.strictSame(
      samples.filter(({ status }) => status !== 200),
      [],
      "none failed",
    );

    t.match(
      await helm("history notes"),
      /1.*superseded.*\n2.*superseded.*\n3.*deployed.*Rollback to 1/,
    );
    t.match(await helm("test notes --logs"), /Phase: +Succeeded.*keep me/s);
    await helm("uninstall notes --wait");
    t.equal(
      await cluster.kubectl("get deployments,statefulsets,services,ingresses,jobs -n notes"),
      "",
    );
    await helm(`install ${chart}`);
    await untilPage("Notes", ...notes, "migrated to revision 1");
  },
);
