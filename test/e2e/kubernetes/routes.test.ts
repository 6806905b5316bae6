// Ingress, HTTPRoute and their certificates, from outside a cluster of two Docker nodes.

import { hash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { certificateCrypto } from "../../../src/features/certificates/io/certificate-crypto.ts";
import { collect } from "../test-hosts.ts";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";

const timeout = 120_000;

const gateway = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: { name: edge }
spec:
  gatewayClassName: skein
  listeners: [{ name: http, port: 80, protocol: HTTP, hostname: split.test }]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: { name: split }
spec:
  parentRefs: [{ name: edge }]
  rules:
    - matches: [{ path: { value: /app } }]
      filters: [{ type: URLRewrite, urlRewrite: { path: { type: ReplacePrefixMatch, replacePrefixMatch: / } } }]
      backendRefs: [{ name: one, port: 8080 }, { name: two, port: 8080 }]
`;

const options = { skip: kubeClusterUnavailable() ?? false, timeout: 600_000 };

t.setTimeout(options.timeout);
t.test("routes", options, async (t) => {
  const cluster = await KubeCluster.start(t, 2);
  const { hosts, watch } = cluster;
  /** Waits until both nodes give this answer: the body, then the status. */
  async function expectAnswer(url: string, answer: RegExp, ...flags: readonly string[]) {
    const ask = async (node: number) => {
      const target = ["--noproxy", "*", "--connect-to", `::${hosts.address(node)}:`];
      const { stdout } = await collect(
        cluster.open("curl", "-sm5", "-w%{http_code}", ...target, ...flags, url),
      );
      return answer.test(stdout);
    };
    for (const node of [1, 2])
      await watch.until(`${url} gives ${answer} on m${node}`, 60_000, () => ask(node));
  }
  const issuers = async () => {
    const views = await hosts.skeinJson<{ host: string; issuer: string }[]>(1, "certificate", "ls");
    return Object.fromEntries(views.map(({ host, issuer }) => [host, issuer]));
  };

  await t.test(
    "an Ingress is served by every node, and describe shows its backends",
    { timeout },
    async (t) => {
      await cluster.kubectl(
        "create ingress web --class=nginx --rule=web.test/=one:8080 --default-backend=two:8080",
      );
      await expectAnswer("http://web.test/", /503$/);
      for (const name of ["one", "two"]) {
        await cluster.kubectl(`run ${name} --image=skein-test/web:1`);
        await cluster.kubectl(`expose pod ${name} --port=8080 --target-port=80`);
      }
      await expectAnswer("http://web.test/", /^one 1/);
      await expectAnswer("http://web.test/index.html", /^two 1/);
      await expectAnswer("http://other.test/", /^two 1/);
      const described = await cluster.kubectl("describe ingress web");
      t.match(described, `one:8080 (${(await cluster.get("pod one")).status.podIP}:80)`);
      t.match(described, `${hosts.address(1)},${hosts.address(2)}`);
      t.match(await cluster.skein("route", "ls"), /http:\/\/web\.test +default\/one:80 +1/);
    },
  );

  await t.test(
    "the issuer stands in for a missing Secret, whose changes then apply",
    { timeout },
    async (t) => {
      await cluster.kubectl("create ingress safe --rule=safe.test/*=one:8080,tls=safe");
      await expectAnswer("https://safe.test/", /^one 1/, "--insecure");
      t.strictSame(await issuers(), { "safe.test": "local", "web.test": "off" });
      for (const name of ["first", "second"]) {
        const authority = await certificateCrypto.newAuthority(name);
        const { chainPem, keyPem } = await certificateCrypto.sign(
          authority,
          "safe.test",
          Date.now(),
        );
        const stringData = { "tls.crt": chainPem, "tls.key": keyPem };
        await cluster.apply({
          apiVersion: "v1",
          kind: "Secret",
          type: "kubernetes.io/tls",
          metadata: { name: "safe" },
          stringData,
        });
        const root = join(cluster.directory, `${name}.pem`);
        writeFileSync(root, authority.rootPem);
        await expectAnswer("https://safe.test/", /^one 1/, "--cacert", root);
      }
      t.equal((await issuers())["safe.test"], "own");
      await expectAnswer("http://safe.test/", /301$/);
      await cluster.kubectl("delete secret safe");
      await expectAnswer("http://safe.test/", /^one 1/);
      t.equal((await issuers())["safe.test"], "local");
    },
  );

  await t.test(
    "an HTTPRoute rewrites and splits requests for its Gateway's host",
    { timeout },
    async (t) => {
      await cluster.apply(gateway);
      await t.resolves(cluster.kubectl("wait --for=condition=Programmed gateway/edge"));
      await expectAnswer("http://split.test/app/", /^one 1/);
      await expectAnswer("http://split.test/app/", /^two 1/);
    },
  );

  await t.test(
    "a private class serves only the clients that an admin names",
    { timeout },
    async (t) => {
      const createIngress = () =>
        cluster.kubectl("create ingress staff --class=vpn --rule=staff.test/=one:8080");
      const spec = {
        type: "LoadBalancer",
        loadBalancerClass: "vpn",
        selector: { run: "one" },
        ports: [{ port: 8097, targetPort: 80, nodePort: 30_097 }],
      };
      const createBalancer = () =>
        cluster.apply({ apiVersion: "v1", kind: "Service", metadata: { name: "staff" }, spec });
      await createIngress();
      await createBalancer();
      await expectAnswer("http://staff.test/", /403$/);
      await cluster.skein("route", "class", "set", "vpn", "--allow", `${hosts.address(1)}/24`);
      const urls = ["http://staff.test/", "http://lb.test:8097/", "http://lb.test:30097/"];
      for (const url of urls) await expectAnswer(url, /^one 1/);
      await cluster.skein("route", "class", "set", "vpn", "--allow", "192.0.2.0/24");
      for (const url of urls) await expectAnswer(url, /(?:403|000)$/);
      await t.rejects(cluster.skein("route", "class", "rm", "vpn"), /uses it/);
    },
  );

  await t.test("every node follows the Secret of basic authentication", { timeout }, async (t) => {
    const annotation = "--annotation=nginx.ingress.kubernetes.io";
    await cluster.kubectl(
      `create ingress locked --rule=locked.test/=one:8080 ${annotation}/auth-type=basic ${annotation}/auth-secret=users`,
    );
    await expectAnswer("http://locked.test/", /401$/, "-u", "ann:secret");
    const stringData = { auth: `ann:{SHA}${hash("sha1", "secret", "base64")}` };
    await cluster.apply({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "users" },
      stringData,
    });
    await expectAnswer("http://locked.test/", /^one 1/, "-u", "ann:secret");
    await cluster.kubectl("delete secret users");
    await expectAnswer("http://locked.test/", /401$/, "-u", "ann:secret");
    await cluster.apply({
      apiVersion: "v1",
      kind: "Service",
      metadata: { name: "unselective" },
      spec: { ports: [{ port: 5432 }] },
    });
    await t.resolves(
      watch.until("a setting that will not work is an alert", 60_000, async () => {
        const { attention } = await hosts.skeinJson<{ attention: { cause: string }[] }>(
          2,
          "status",
        );
        return attention.some(({ cause }) => cause.includes("spec.selector"));
      }),
    );
  });
});
