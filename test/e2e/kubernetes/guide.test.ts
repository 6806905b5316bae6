// Runs the commands of the guide as they are printed, on one node.

import { cpSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import t from "tap";
import { root, skein } from "../../../scripts/run.ts";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";
import { findKubeTool } from "./tools.ts";

const timeout = 600_000;
t.setTimeout(timeout);

t.test(
  "the guide to kubectl and Helm works",
  { skip: kubeClusterUnavailable("helm") ?? false, timeout },
  async (t) => {
    const cluster = await KubeCluster.start(t, 1);
    const { hosts, directory } = cluster;
    await cluster.loadImage("skein-test/postgres:1", "postgres:17");
    hosts.docker(1, "tag", "skein-test/web:1", "busybox:1.37");
    cpSync(join(root, "examples"), join(directory, "examples"), { recursive: true });
    const page = readFileSync(join(root, "docs/kubernetes/guide.md"), "utf8");
    const script = page.match(/(?<=```sh\n).*?(?=```)/gs)?.join("") ?? "";
    const path = [dirname(skein), dirname(findKubeTool("kubectl") ?? ""), process.env["PATH"]].join(
      ":",
    );
    const environment = ["env", "-i", "-C", directory, `HOME=${directory}`, `PATH=${path}`];
    const { status, stdout, stderr } = await hosts.execAsync(1, [
      ...environment,
      "bash",
      "-exc",
      script,
    ]);
    t.equal(status, 0, "every command succeeds", { stderr });
    // Helm sometimes logs that it has cancelled a watch of its own.
    const cancelledWatch = /^.*watch ended with error.*context canceled.*$/gm;
    t.notMatch(stderr.replace(cancelledWatch, ""), /warning/i);
    t.match(
      stdout,
      /m1 +Ready.*namespace: shop.*hello from hello-.*removed Deployment.*Succeeded.*uninstalled/s,
    );
  },
);
