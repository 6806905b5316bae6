// oauth2-proxy and an allow-list protect a route of each input format. All containers run on m1,
// and clients connect to m2.

import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { authenticatorPath } from "../../../scripts/authenticator.ts";
import { KubeCluster, kubeClusterUnavailable, outputOf } from "../kubernetes/cluster.ts";
import { neighbour } from "../test-hosts.ts";
import { echoService } from "./load.ts";

const routedHosts = ["compose.test", "traefik.test", "nginx.test"];
const identity = ["X-Auth-Request-User", "X-Auth-Request-Groups"];
const url = "http://auth:4180/oauth2/auth";
const image = "skein-test/web:1";
const common = {
  image,
  stop_signal: "SIGKILL",
  deploy: { placement: { constraints: ["node.hostname == m1"] }, update_config: { monitor: "0s" } },
};
const app = {
  ...common,
  command: [process.execPath, join(import.meta.dirname, "whoami.mjs")],
  volumes: echoService(image, 1).volumes,
  expose: [80],
};

/** Users sign in with a password. A provider is required, so it is a closed port of the container. */
const authFlags = [
  "--provider=oidc",
  "--skip-oidc-discovery",
  ...["oidc-issuer", "oidc-jwks", "login", "redeem"].map(
    (name) => `--${name}-url=http://127.0.0.1:1`,
  ),
  "--client-id=unused",
  "--client-secret=unused",
  `--cookie-secret=${"x".repeat(32)}`,
  "--htpasswd-file=/users",
  "--http-address=0.0.0.0:4180",
  "--reverse-proxy",
  "--set-xauthrequest",
  "--skip-auth-route=^/admin/public/",
];

const project = {
  name: "default",
  "x-ingress-from": "traefik",
  configs: { users: { content: "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n" } },
  services: {
    auth: {
      ...common,
      command: ["/oauth2-proxy", ...authFlags],
      volumes: [...app.volumes, `${authenticatorPath}:/oauth2-proxy:ro`],
      configs: ["users"],
      "x-ingress": ["nginx.test/oauth2:4180"],
    },
    web: {
      ...app,
      "x-ingress": [
        "compose.test",
        {
          host: "compose.test",
          path: "/admin",
          allow: [neighbour.address],
          forward_auth: { url, headers: identity },
          access_log: true,
        },
      ],
    },
    labelled: {
      ...app,
      labels: [
        "routers.open.rule=Host(`traefik.test`)",
        "routers.admin.rule=Host(`traefik.test`) && PathPrefix(`/admin/`)",
        "routers.admin.middlewares=both",
        "middlewares.both.chain.middlewares=office,sso",
        `middlewares.office.ipallowlist.sourcerange=${neighbour.address}`,
        `middlewares.sso.forwardauth.address=${url}`,
        `middlewares.sso.forwardauth.authResponseHeaders=${identity}`,
      ].map((label) => `traefik.http.${label}`),
    },
  },
};

const annotations = [
  `whitelist-source-range=${neighbour.address}/32`,
  "auth-url=https://$host/oauth2/auth",
  "auth-signin=https://$host/oauth2/sign_in?rd=/admin",
  `auth-response-headers=${identity}`,
].map((annotation) => `--annotation=nginx.ingress.kubernetes.io/${annotation}`);

const forged = {
  "x-auth-request-user": "root",
  x_auth_request_groups: "admins",
  "x-forwarded-for": neighbour.address,
  "x-real-ip": neighbour.address,
  "x-forwarded-uri": "/admin/public/",
};
const onAll = (result: string) => routedHosts.map(() => result);
const signedOut = ["401", "401", "302 https://nginx.test/oauth2/sign_in?rd=/admin"];

const lacksAuthenticator =
  !existsSync(authenticatorPath) && "needs oauth2-proxy: npm run setup:test";
const options = { skip: kubeClusterUnavailable() ?? lacksAuthenticator, timeout: 540_000 };

t.setTimeout(options.timeout);
t.test(
  "a real authenticator protects routes of x-ingress, Traefik and ingress-nginx",
  options,
  async (t) => {
    const cluster = await KubeCluster.start(t, 2);
    const { hosts, watch } = cluster;
    const address = hosts.address(2);
    const runOn = async (host: number, argv: string[]) =>
      outputOf(argv, await hosts.execAsync(host, argv));
    /** Returns one result for each routed host, if all protocols agree. */
    async function ask(
      path: string,
      headers = {},
      from: number = neighbour.number,
    ): Promise<string[]> {
      const requests = JSON.stringify(
        routedHosts.map((host) => ({ address, host, path, headers })),
      );
      return JSON.parse(
        await runOn(from, [process.execPath, join(import.meta.dirname, "ask.mjs"), requests]),
      );
    }
    const untilAdminGives = (expected: readonly string[], headers = {}) =>
      watch.until(`/admin gives ${expected}`, 60_000, async () => {
        const results = await ask("/admin", headers);
        t.comment(results.join(", "));
        return results.join() === expected.join();
      });

    const file = join(cluster.directory, "compose.yaml");
    writeFileSync(file, JSON.stringify(project));
    await cluster.skein("up", "-f", file);
    await cluster.kubectl(
      "create ingress admin --rule=nginx.test/admin*=web:80,tls",
      ...annotations,
    );
    await cluster.kubectl("create ingress open --rule=nginx.test/*=web:80,tls");
    await untilAdminGives(signedOut);

    const curl = ["curl", "-sik", "--noproxy", "*", "--connect-to", `::${address}:`];
    const form = ["-d", "username=ann&password=secret", "https://nginx.test/oauth2/sign_in"];
    const signIn = await runOn(neighbour.number, [...curl, ...form]);
    const session = { cookie: /_oauth2_proxy=[^;]+/.exec(signIn)?.[0] };
    const asAnn = onAll(`ann ${neighbour.address}`);
    t.strictSame(await ask("/admin", session), asAnn, "a session admits");

    t.strictSame(await ask("/admin", forged), signedOut, "forged headers admit nobody");
    t.strictSame(await ask("/admin", { ...session, ...forged }), asAnn, "nor change an identity");
    t.strictSame(await ask("/admin", { ...session, ...forged }, 1), onAll("403"), "nor an address");
    for (const path of ["/", "/admin/public/"])
      t.strictSame(await ask(path, forged), onAll(neighbour.address), `${path} is anonymous`);
    for (const path of ["//%61dmin", "/x/../admin", "/admin/public/%2e%2e/"])
      t.strictSame(await ask(path), signedOut, path);
    for (const path of ["/ADMIN", "/admin;x", "/admin/public/..%2f"])
      t.strictSame(await ask(path), onAll("400"), path);

    const why = async () => (await hosts.skein(1, "why", "https://compose.test/admin")).stdout;
    t.match(await why(), `only from ${neighbour.address}, if default/auth admits it`);
    t.match(
      await cluster.skein("logs", "--access", "web"),
      /"deniedBy":"forward_auth".*"deniedBy":"allow"/s,
    );

    await cluster.skein("rm", "auth");
    await untilAdminGives(onAll("503"), session);
    t.match(await why(), "is denied: its authenticator auth is no service");
  },
);
