import { join } from "node:path";
import t, { type Test } from "tap";
import type { StatusView } from "../../../src/api/contract/index.ts";
import { findTranscriptRunBy } from "../../printed/transcripts/find.ts";
import { checkTranscript } from "../../printed/transcripts/report.ts";
import { runTranscript } from "../../printed/transcripts/run.ts";
import { shortDirectory } from "../directory.ts";
import { clusterUnavailable, ProbeCluster } from "../discovery/cluster.ts";
import { failures, probeService } from "../discovery/probe.ts";
import { build, install, ownVersion, pack } from "./packages.ts";

const options = { skip: clusterUnavailable() ?? false, timeout: 900_000 };
t.setTimeout(options.timeout);

const guide = findTranscriptRunBy(import.meta.filename, "docs/how-to/upgrade.md");
const newVersion = "9.0.0";

type GuideSetup = {
  readonly cluster: ProbeCluster;
  /** The home directory, in which the program is installed. */
  readonly directory: string;
  readonly tarball: string;
};

/** Runs the commands of one section of the upgrade guide on the first node, and compares the output. */
async function followGuide(t: Test, section: string, { cluster, directory, tarball }: GuideSetup) {
  const path = `${join(directory, "installed", "bin")}:${process.env["PATH"]}`;
  const environment = ["env", `HOME=${directory}`, `PATH=${path}`];
  // The guide's nodes n1 to n3 are m1 to m3 here. A shorter verification only saves time.
  const type = async (line: string) => {
    const typed = line.replace(/ n(\d)\b/, " m$1").replace("skein upgrade", "$& --watch=2s");
    const shell = ["bash", "-c", `exec 2>&1; ${typed}`];
    const { status, stdout } = await cluster.hosts.execAsync(1, [...environment, ...shell]);
    return { status, output: stdout.replaceAll(/\bm(\d)\b/g, "n$1") };
  };
  const blocks = guide.blocks.filter((block) => block.section === section);
  const replace = { "./skein-new.tgz": tarball, "0.7.0": ownVersion, "0.8.0": newVersion };
  const results = await runTranscript(blocks, { type, context: undefined, replace });
  checkTranscript(t, { ...guide, name: `${guide.name}#${section}` }, results);
}

t.test("service connections outlive an upgrade and its rollback", options, async (t) => {
  const directory = shortDirectory(t);
  const built = await build(join(directory, "new"));
  install(built, join(directory, "installed"));
  const program = join(directory, "installed", "bin", "skein");
  const cluster = await ProbeCluster.start(t, { skein: program });
  const skein = (...args: readonly string[]) => cluster.skein(...args);
  const listOldProxies = async () =>
    (await cluster.hosts.skeinJson<StatusView>(1, "status")).oldProxies ?? [];
  await cluster.up("shop", {
    services: { db: probeService("serve db 5432", [2]), web: probeService("serve web 80", [1]) },
  });
  const web = await cluster.inside("shop/web");
  using held = web.hold("db:5432", "tcp");
  t.has(await held.send("before"), { by: "db" });

  const setup = { cluster, directory, tarball: pack(built, newVersion) };
  const calls = await web.connectDuring("db:5432", () =>
    followGuide(t, "Run a rolling upgrade", setup),
  );
  t.strictSame(failures(calls), [], `none of ${calls.length} new connections fails`);
  await followGuide(t, "Roll back", setup);
  await cluster.watch.until("only the proxies at its two ends remain", 120_000, async () => {
    const remaining = (await listOldProxies()).map(({ node, connections }) => [node, connections]);
    return remaining.join(" ") === "m1,1 m2,1";
  });
  t.has(await held.send("after"), { by: "db" }, "the connection is still open");
  t.match(await skein("status"), /^old proxy +m2: replaced \S+ ago, 1 connection$/m);

  t.match(
    await skein("node", "close-old-proxies", "m2", "--dry-run"),
    /1 connection \(shop\/db, shop\/web\)/,
  );
  t.has(await held.send("dry run"), { by: "db" });
  await followGuide(t, "Old proxies", setup);
  await cluster.watch.until("the proxy at the other end exits too", 60_000, async () => {
    return (await listOldProxies()).length === 0;
  });
  t.has(await web.connect("db:5432"), { by: "db" }, "new connections work");
});
