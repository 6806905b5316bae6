import t from "tap";
import { diagnoseAuthenticator } from "../../src/api/views/authenticator-status.ts";
import { serviceKey } from "../../src/lib/index.ts";
import { findAuthenticator } from "../../src/proxy/index.ts";
import { parseValid } from "../compose/parse.ts";
import { service } from "../features/alerts/routes.ts";
import { KubeHarness } from "../features/kubernetes/harness.ts";
import { Workload } from "../parity/workload.ts";

const shop = `
name: shop
networks: {default: {}, shared: {name: shared}, kubernetes: {external: true}}
services:
  web: {image: a, networks: [shared, kubernetes], x-ingress: ["a.test:80", "www.a.test:80"]}
  auth: {image: a, container_name: Login, x-ingress: ["a.test/oauth2:4180", "login.test:4180", "tools.test/oauth2:4180"]}
  wiki: {image: a, x-ingress: ["tools.test:80"]}
`;
const sso = `
name: sso
networks: {shared: {external: true}}
services:
  open: {image: a, networks: [shared], x-ingress: ["sso.test:80"]}
  picky: {image: a, networks: [shared], x-network: {allow: [open]}}
  hidden: {image: a}
`;
const web = serviceKey("shop", "web");
const routeWith = (url: string) => ({ host: "a.test", options: { forwardAuth: { url } } });

async function start(): Promise<KubeHarness> {
  const api = await KubeHarness.start();
  for (const file of [shop, sso])
    api.cluster.submit({ kind: "put_services", specs: parseValid(file).services, nowMs: 0 });
  return api;
}

t.test("a URL resolves only to what the route may use", async (t) => {
  await using api = await start();
  const resolve = (url: string) => {
    const found = findAuthenticator(api.cluster.state, web, routeWith(url));
    return found && `${found.key}:${found.port}`;
  };
  for (const url of [
    "http://auth:4180",
    "http://login:4180/verify",
    "http://auth.shop.svc.cluster.local:4180",
    "https://$host/oauth2/auth",
    "https://login.test/verify",
  ])
    t.equal(resolve(url), "shop/auth:4180", url);
  t.equal(resolve("http://open.sso"), "sso/open:80");
  const unresolved = {
    "http://open": "another namespace is never implied",
    "http://hidden.sso": "no common network",
    "http://picky.sso": "not in its allow list",
    "https://sso.test": "another namespace's route",
    "https://$host/deleted/auth": "the application itself",
    "https://www.a.test/deleted/auth": "the application under another name",
    "https://tools.test/oauth2/auth": "a path that would fall to another application",
    "https://auth:4180": "TLS to a replica",
    "http://192.0.2.1": "an address",
  };
  for (const [url, why] of Object.entries(unresolved)) t.equal(resolve(url), undefined, why);
});

t.test("a NetworkPolicy in another namespace must admit the route's namespace", async (t) => {
  await using api = await start();
  await api.apply(service());
  await new Workload("Deployment", api).deploy();
  const diagnoseAdmitting = async (namespace: string) => {
    const namespaceSelector = { matchLabels: { "kubernetes.io/metadata.name": namespace } };
    await api.apply({
      apiVersion: "networking.k8s.io/v1",
      kind: "NetworkPolicy",
      metadata: { name: "only" },
      spec: { podSelector: {}, ingress: [{ from: [{ namespaceSelector }] }] },
    });
    const cluster = { ...api.deps.facts(), nowMs: api.cluster.now };
    return diagnoseAuthenticator(cluster, web, routeWith("http://web.default"));
  };
  t.match(await diagnoseAdmitting("ingress-nginx"), { cause: /NetworkPolicy/ });
  t.not((await diagnoseAdmitting("shop"))?.kind, "misconfigured");
});
