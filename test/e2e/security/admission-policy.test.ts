import { randomUUID } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture } from "../../../scripts/demo/cluster.ts";
import {
  docker,
  startRegistry,
  testImage,
  whyNoRegistry,
} from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { findKubeTool } from "../kubernetes/tools.ts";
import { OneNode, shortTimeouts, whyNoNode } from "../one-node.ts";

t.setTimeout(400_000);

const [kubectl = "", helm = ""] = ["kubectl", "helm"].map((name) => findKubeTool(name));
const skip =
  (await whyNoNode()) || whyNoRegistry() || (!(kubectl && helm) && "needs kubectl and helm");

/** Leaves the image only in the registry. */
async function pushImage(directory: string, image: string, user: string): Promise<string> {
  const context = join(directory, user);
  mkdirSync(context);
  writeFileSync(
    join(context, "Dockerfile"),
    `FROM ${testImage}\nLABEL run=${randomUUID()}\nUSER ${user}\nCMD ["sleep", "999"]`,
  );
  await docker("build", "-q", "-t", image, context);
  await docker("push", image);
  await docker("rmi", image);
  return image;
}

t.test(
  "a policy warns and refuses on every way in, and never blocks what already runs",
  { skip, timeout: 360_000 },
  async (t) => {
    const directory = shortDirectory(t);
    await using registry = await startRegistry();
    const prefix = `127.0.0.1:${registry.port}/acme`;
    const root = await pushImage(directory, `${prefix}/root:1`, "0");
    const app = await pushImage(directory, `${prefix}/app:1`, "1000");
    await using one = await OneNode.start(directory, "127.0.169.1");
    const skein = (line: string) => one.node.skein(...line.split(" "));
    const expect =
      (isAccepted: boolean) =>
      async (run: ReturnType<typeof capture>, pattern = /^/) => {
        const { status, stdout, stderr } = await run;
        t.equal(status === 0, isAccepted, stdout + stderr);
        t.match(stdout + stderr, pattern);
      };
    const [accepts, refuses] = [expect(true), expect(false)];
    const env = { KUBECONFIG: join(directory, "kubeconfig"), HOME: directory };
    writeFileSync(env.KUBECONFIG, (await skein("kubeconfig")).stdout, { mode: 0o600 });
    const kube = (line: string) => capture(kubectl, ["-n", "kinds", ...line.split(" ")], { env });
    const web = (settings: object) => ({ web: { image: app, ...shortTimeouts, ...settings } });
    const set = `policy set base --registry ${prefix} --deny-privileged --deny-host-mounts --require-non-root`;
    const asRoot = /policy base refuses .* runs as root/;

    await accepts(one.up(web({ image: root })));
    await refuses(skein("policy set base --registry acme/web"), /"acme\/web" is not a registry/);
    await refuses(skein("policy set base"), /no rule/);
    await accepts(skein(`${set} --mode warn`), /kinds\/web \(base\): it runs as root/);
    await refuses(skein(`${set} -n kinds`), /exists for the whole cluster/);
    await accepts(
      one.up(web({ image: root, environment: { A: "1" } })),
      /warning: The policy base warns/,
    );
    await accepts(
      kube(`create deployment old --replicas 0 --image ${root}`),
      /Warning: The policy base warns/,
    );
    await one.until("the alert is raised", 60_000, async () =>
      /violates the policy base: it runs as root/.test((await skein("status")).stdout),
    );

    await accepts(skein(set));
    await refuses(
      one.up(web({ cap_add: ["NET_ADMIN"], volumes: [`${directory}:/host:ro`] })),
      /NET_ADMIN.*\n.*host path/,
    );
    await refuses(
      one.up(web({ image: testImage }), "--dry-run"),
      /not known to come from a registry/,
    );
    await refuses(skein("rollback kinds/web --to 1"), asRoot);
    await refuses(skein("promote kinds/web --to prod --yes"), asRoot);
    await refuses(skein(`once -f ${join(directory, "compose-1.yaml")} web true`), asRoot);
    await refuses(kube(`run new --image ${root} --dry-run=server`), asRoot);
    await refuses(kube("set env deployment/old A=1"), asRoot);
    const chart = join(directory, "chart");
    await capture(helm, ["create", chart], { env });
    await refuses(
      capture(
        helm,
        [
          "install",
          "-n",
          "kinds",
          "new",
          chart,
          "--set-string",
          `image.repository=${prefix}/root,image.tag=1`,
        ],
        { env },
      ),
      asRoot,
    );
    await refuses(skein("policy check"), /2 violations/);

    await accepts(kube("rollout restart deployment/old"));
    await accepts(kube("delete deployment/old"));
    await accepts(skein("restart kinds/web"));
    await accepts(skein("scale kinds/web=2"));
    await accepts(one.up(web({})));
    await accepts(skein("policy check"), /no violations/);
    await accepts(
      skein("events --reason PolicyWarned,PolicyRefused"),
      /PolicyWarned.*PolicyRefused/s,
    );
    await accepts(skein("policy ls"), /base +enforce +cluster/);
    await accepts(skein("policy rm base"));
    await accepts(skein("rollback kinds/web -d"));
  },
);
