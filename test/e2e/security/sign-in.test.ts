// Signs in to a real daemon at a real provider, and uses the CLI, kubectl and the dashboard.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import t from "tap";
import { capture, DemoNode, skein } from "../../../scripts/demo/cluster.ts";
import { findKubeTool } from "../../../scripts/kubernetes/tools.ts";
import { keyHeader, sessionPath } from "../../../src/api/contract/browser-session.ts";
import type { AuditView } from "../../../src/api/contract/index.ts";
import { approveSignIn, clientId, startProvider } from "../../features/oidc/provider.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

const timeout = 280_000;
t.setTimeout(timeout);

const address = "127.0.230.21";
const kubectl = findKubeTool("kubectl");

/** Returns the headers of a browser that has opened the URL of `skein ui --web`. */
async function signInBrowser({ origin, hash }: URL) {
  const headers = { origin, authorization: `Bearer ${hash.replace("#ticket=", "")}` };
  const response = await fetch(`${origin}${sessionPath}`, { method: "POST", headers });
  const { key } = Object(await response.json());
  return { cookie: response.headers.get("set-cookie")?.split(";")[0] ?? "", [keyHeader]: key };
}

t.test("a person signs in, deploys, and loses access", { timeout }, async (t) => {
  const directory = clusterDirectory(t);
  const node = new DemoNode({ name: "n1", address, directory, runtime: "process" });
  t.teardown(() => node.remove());
  const [provider] = await Promise.all([startProvider(t), startCluster([node])]);
  const env = {
    ...{ SKEIN_CONFIG: join(directory, "contexts.json"), SKEIN_HOST: "", SKEIN_DATA_DIR: "" },
    PATH: `${dirname(skein)}:${process.env["PATH"]}`,
  };
  const run = (line: string) => capture(skein, line.split(" "), { env });
  const start = (line: string) => {
    const child = spawn(skein, line.split(" "), { env: { ...process.env, ...env } });
    t.teardown(() => void child.kill());
    return child;
  };
  const rule = `token trust set ops --issuer ${provider.issuer} --client-id ${clientId} --claim groups=ops --role deploy -n shop`;
  const setRule = (ttl: string) =>
    node.json<{ fingerprint: string }>(...rule.split(" "), "--ttl", ttl);
  const { fingerprint } = await setRule("1h");
  t.match(
    (await node.skein("token", "trust", "ls")).stdout,
    /^ops +deploy +shop +60 min .*groups=ops/m,
  );

  const login = start(`login prod ${address} --fingerprint ${fingerprint} --device`);
  const exited = once(login, "exit");
  const [prompt] = await once(createInterface(login.stderr), "line");
  await approveSignIn(prompt, "ann");
  t.strictSame(await exited, [0, null]);

  const file = join(directory, "compose.yaml");
  const deploy = { update_config: { monitor: "1ms" } };
  const web = { image: "/bin/sleep", command: ["600"], deploy };
  writeFileSync(file, JSON.stringify({ name: "shop", services: { web } }));
  t.has(await run(`up -f ${file}`), { status: 0 });
  t.match((await run("history -n shop")).stdout, "ann@example.com", "the release names her");
  t.match((await run("audit --action up")).stdout, "ann@example.com");

  await t.test("kubectl renews its token", { skip: !kubectl && "needs kubectl" }, async (t) => {
    const kubeconfig = join(directory, "kubeconfig");
    writeFileSync(kubeconfig, (await run("kubeconfig")).stdout, { mode: 0o600 });
    // A changed rule ends its tokens.
    await setRule("2h");
    const args = ["--kubeconfig", kubeconfig, "--cache-dir", join(directory, "cache")];
    const pods = await capture(kubectl ?? "", [...args, "get", "pods"], { env });
    t.match(pods, { status: 0, stdout: /web/ });
  });

  await t.test("the dashboard renews its token", async (t) => {
    const ui = start("ui --web");
    const [url] = await once(createInterface(ui.stdout), "line");
    const headers = await signInBrowser(new URL(url));
    await setRule("3h");
    const response = await fetch(new URL("/v1/whoami", url), { headers });
    t.has(await response.json(), { name: "ann@example.com" });
    ui.kill("SIGINT");
  });

  provider.accounts.set("ann", ["staff"]);
  await setRule("4h");
  t.match(await run("ls"), { status: 8, stderr: /No trust rule admits ann@example.com/ });
  const refusals = await node.json<AuditView>("audit", "--action", "refuse");
  t.match(JSON.stringify(refusals), /ann@example.com.*rule ops: groups is/);

  provider.accounts.set("ann", ["ops"]);
  t.has(await run("down -n shop"), { status: 0 });
  t.has(await node.skein(..."token trust rm ops".split(" ")), { status: 0 });
  t.match(await run("ls"), { status: 8, stderr: /To sign in again: skein login prod/ });

  await t.test("a key rotation tells the admin and her of the new fingerprint", async (t) => {
    await setRule("1h");
    const rotation = await node.skein("node", "rotate-key", "--yes");
    t.match(rotation, { status: 0, stdout: /changes the cluster's fingerprint.*: ops\./ });
    t.match(await run("ls"), { status: 8, stderr: /skein login prod --fingerprint FINGERPRINT/ });
  });
});
