import t from "tap";
import { convertManifest } from "../../../src/compose/traefik/convert.ts";
import { web as compileWeb, parseValid, webFile } from "../parse.ts";

const hash = "$apr1$WwleYl8i$acWLCmQnDAzJjbx.1OV2j/";
const environment = { DOMAIN: "example.com", USERS: `ann:${hash},bob:${hash}` };
const convert = (text: string) =>
  convertManifest(text, parseValid(text, { environment }).services, environment);

/** Converts a service on port 80. Each label gets the prefix `traefik.http.`. */
function withLabels(labels: readonly string[], more = "") {
  const list = JSON.stringify(labels.map((each) => `traefik.http.${each}`));
  const { text, left } = convert(webFile(`expose: [80]\nlabels: ${list}\n${more}`));
  const rules = parseValid(text, { environment }).services.flatMap(({ ingress }) => ingress);
  return {
    text,
    rules,
    routes: rules.map(({ host, path, port }) => `${host}${path}:${port}`),
    left: left.map(({ why }) => why).join("\n"),
  };
}
const open = "routers.a.rule=Host(`a.test`)";
const auth = "middlewares.auth.basicauth.users=u:p";
const using = (...settings: string[]) => [
  "routers.a.middlewares=m",
  ...settings.map((each) => `middlewares.m.${each}`),
];

t.test("convert only adds lines, and preserves comments, variables and line endings", async (t) => {
  const head = "# The shop\nservices:\n   web:   # in front\n";
  const added = `      x-ingress:
        - host: "shop.\${DOMAIN}"
          port: 8080
          https_redirect: true\n`;
  const rest = `      # pinned
      image: 'web:1'
      deploy:
        labels:
          traefik.http.routers.web.rule: Host(\`shop.\${DOMAIN}\`)
          traefik.http.routers.web.tls.certResolver: acme
          traefik.http.services.web.loadBalancer.server.port: 8080`;
  for (const end of ["\n", "\r\n"]) {
    const { text } = convert(`\ufeff${head}${rest}`.replaceAll("\n", end));
    t.equal(text, `\ufeff${head}${added}${rest}`.replaceAll("\n", end));
    t.equal(convert(text).text, text, "it is idempotent");
  }
  const web = { image: "a", expose: [1], labels: [`traefik.http.${open}`] };
  t.strictSame(JSON.parse(convert(JSON.stringify({ services: { web } })).text).services.web, {
    ...web,
    "x-ingress": ["a.test:1"],
  });
});

t.test("each combination of host and prefix becomes a route", async (t) => {
  const rule = "routers.a.rule=(Host(`a.test`, `B.test`)) && PathPrefix(`/x`) || Host(`c.test`)";
  t.strictSame(withLabels([rule]).routes, ["a.test/x:80", "b.test/x:80", "c.test/:80"]);
  const pair = [
    open,
    "routers.a.middlewares=to-https@file",
    "routers.b.rule=Host(`a.test`)",
    "routers.b.tls=true",
  ];
  t.strictSame(withLabels(pair).routes, ["a.test/:80"]);
});

t.test("no converted route admits more than Traefik did", async (t) => {
  const guarded = [auth, "routers.b.middlewares=auth"];
  const cases: readonly (readonly [readonly string[], RegExp, string?])[] = [
    [[auth, "routers.a.middlewares=auth@docker"], /`auth@docker` \(basicauth\)/],
    [["routers.a.Middlewares[0]=sso@file"], /not in this file/],
    [["routers.a.middlewares=$UNSET"], /middleware/],
    [["routers.a.middlewares=h", "middlewares.h.headers.allowedHosts=b.test"], /headers/],
    [using("basicauth.usersFile=/users"), /basicauth/],
    [using("stripprefix.prefixes=/some"), /stripprefix/],
    [using("ratelimit.sourceCriterion.requestHost=true"), /ratelimit/],
    [using("redirectregex.regex=^http://a.test/old/(.*)"), /redirectregex/],
    [using("chain.middlewares=m"), /chain/],
    [["routers.a.middlewares=r", "middlewares.r.redirectscheme.scheme=https"], /redirects/],
    [["routers.a.entrypoints=lan"], /entry point `lan`/],
    [["routers.a.tls.options=clients"], /certificates/],
    [["routers.a.service=api@internal"], /does not lead/],
    [["services.a.loadbalancer.server.scheme=https"], /speaks `https`/],
    [[], /whole entry point/, "command: --entryPoints.web.http.middlewares=sso"],
    [[], /^$/, "command: --providers.docker.exposedByDefault=false"],
    [[], /^$/, "deploy: {labels: [traefik.enable=false]}"],
    [[], /port is unknown/, "ports: [81]"],
    [[`${open} && ClientIP(\`10.0.0.0/8\`)`], /its rule/],
    [[`${open} && !PathPrefix(\`/admin\`)`], /its rule/],
    [[...guarded, "routers.b.rule=Host(`a.test`) && PathPrefix(`/admin`)"], /of the router `b`/],
    [[...guarded, "routers.b.rule=PathRegexp(`^/(a|b)`)"], /of the router `b`/],
    [[...guarded, "routers.b.rule=Host(`a.test`)", "routers.b.tls=true"], /of the router `b`/],
  ];
  for (const [labels, why, more] of cases) {
    const { routes, left } = withLabels([open, ...labels], more);
    t.strictSame(routes, [], [...labels, more].join(" "));
    t.match(left, why);
  }
  const hook = [
    open,
    auth,
    "routers.a.middlewares=auth",
    "routers.b.rule=Host(`a.test`) && PathPrefix(`/hook`)",
  ];
  t.strictSame(
    withLabels(hook).routes,
    ["a.test/hook:80"],
    "an unprotected route is still converted",
  );
  t.strictSame(withLabels([...hook, "routers.a.priority=99"]).routes, []);
});

t.test("labels of other kinds are listed", async (t) => {
  t.equal(
    convert(webFile("labels: [traefik.tcp.routers.a.rule=x]")).left[0]?.what,
    "traefik.tcp.routers.a.rule",
  );
});

const compileRules = (entries: string) =>
  compileWeb(`expose: [80]\nx-ingress: [${entries}]`, { environment }).ingress;

t.test("middlewares become equivalent x-ingress options", async (t) => {
  const written = hash.split("$").join("$$");
  const cases: readonly (readonly [labels: readonly string[], keys: string])[] = [
    [using("stripPrefix.prefixes=/y,/x"), "strip_prefix: true"],
    [using("addPrefix.prefix=/v1"), "rewrite: /v1/x"],
    [[...using("chain.middlewares=z"), "middlewares.z.compress=true"], "compress: true"],
    [
      using("rateLimit.average=6", "rateLimit.period=1m"),
      "rate_limit: {requests: 6, per: 1m, burst: 1}",
    ],
    [using("buffering.maxRequestBodyBytes=2048"), "max_body: 2K"],
    [
      using(`basicAuth.users=u:${written}`, "basicAuth.removeHeader=true"),
      `basic_auth: "u:${written}", request_headers: {Authorization: ""}`,
    ],
    [
      using(
        "headers.customRequestHeaders.X-User=",
        "headers.frameDeny=true",
        "headers.stsSeconds=60",
      ),
      'request_headers: {X-User: ""}, response_headers: {X-Frame-Options: DENY}, hsts: {max_age: 1m}',
    ],
    [["services.a.loadbalancer.sticky.cookie.name=s"], "sticky: true"],
  ];
  for (const [labels, keys] of cases) {
    t.strictSame(
      withLabels([`${open} && PathPrefix(\`/x\`)`, ...labels]).rules,
      compileRules(`{host: a.test, path: /x, ${keys}}`),
      keys,
    );
  }
});

t.test("basic auth keeps its variable, and protects at least the same paths", async (t) => {
  const beside = (path: string) =>
    withLabels([
      `${open} && PathPrefix(\`${path}\`)`,
      ...using("basicauth.users=$USERS", "basicauth.realm=r"),
      "routers.b.rule=Host(`a.test`)",
    ]);
  const { text, rules } = beside("/admin/");
  t.strictSame(
    rules.map(({ options }) => options?.users?.length),
    [2, undefined],
  );
  t.notMatch(text, "apr1");
  t.match(text, "# Not converted: `realm` of the middleware `m`.");
  t.strictSame(beside("/admin").routes, ["a.test/admin:80"]);
});

t.test("redirects to HTTPS and to another host are converted", async (t) => {
  const pair = [
    open,
    "routers.a.entrypoints=web",
    "routers.b.rule=Host(`a.test`)",
    "routers.b.tls=true",
  ];
  t.strictSame(withLabels(pair).rules, compileRules("{host: a.test, https_redirect: false}"));
  const { rules, left } = withLabels([...pair, ...using("redirectscheme.scheme=https")]);
  t.strictSame([rules, left], [compileRules("{host: a.test, https_redirect: true}"), ""]);
  const bare = using(
    "redirectregex.regex=^https?://www\\.(.+)",
    `redirectregex.replacement=https://$\${1}`,
    "redirectregex.permanent=true",
  );
  t.strictSame(
    withLabels([`${open} || Host(\`www.a.test\`)`, ...bare]).rules,
    compileRules('a.test, {host: www.a.test, redirect: {to: "https://a.test/", permanent: true}}'),
  );
});
