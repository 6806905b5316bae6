import t from "tap";
import { convertManifest } from "../../src/spec/index.ts";
import { valid, webFile } from "./parse.ts";

const environment = { DOMAIN: "example.com" };
const convert = (text: string) =>
  convertManifest(text, valid(text, { environment }).services, environment);

/** Of a service on port 80, whose labels begin with `traefik.http.`. */
function withLabels(labels: readonly string[], more = "") {
  const list = JSON.stringify(labels.map((each) => `traefik.http.${each}`));
  const { text, left } = convert(webFile(`expose: [80]\nlabels: ${list}\n${more}`));
  const rules = valid(text).services.flatMap(({ ingress }) => ingress);
  return {
    routes: rules.map(({ host, path, port }) => `${host}${path}:${port}`),
    left: left.map(({ why }) => why).join("\n"),
  };
}
const open = "routers.a.rule=Host(`a.test`)";
const auth = "middlewares.auth.basicauth.users=u:p";

t.test("only lines are added: comments, variables and line ends stay", async (t) => {
  const head = "# The shop\nservices:\n   web:   # in front\n";
  const added = `      # Unlike under Traefik, without TLS (it answers in plain HTTP).
      x-ingress:
        - "shop.\${DOMAIN}:8080"\n`;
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
    t.equal(convert(text).text, text, "and a second time nothing");
  }
  const web = { image: "a", expose: [1], labels: [`traefik.http.${open}`] };
  t.strictSame(JSON.parse(convert(JSON.stringify({ services: { web } })).text).services.web, {
    ...web,
    "x-ingress": ["a.test:1"],
  });
});

t.test("hosts and prefixes are multiplied out", async (t) => {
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

t.test("no route is made that lets in more than Traefik did", async (t) => {
  const guarded = [auth, "routers.b.middlewares=auth"];
  const cases: readonly (readonly [readonly string[], RegExp, string?])[] = [
    [[auth, "routers.a.middlewares=auth@docker"], /`auth@docker` \(basicauth\)/],
    [["routers.a.Middlewares[0]=sso@file"], /not in this file/],
    [["routers.a.middlewares=$UNSET"], /middleware/],
    [["routers.a.middlewares=h", "middlewares.h.headers.customRequestHeaders.User="], /headers/],
    [["routers.a.middlewares=r", "middlewares.r.redirectscheme.scheme=https"], /redirects/],
    [["routers.a.entrypoints=lan"], /entry point `lan`/],
    [["routers.a.tls.options=clients"], /certificates/],
    [["routers.a.service=api@internal"], /does not lead/],
    [["services.a.loadbalancer.server.scheme=https"], /speaks `https`/],
    [[], /whole entry point/, "command: --entryPoints.web.http.middlewares=sso"],
    [[], /^$/, "command: --providers.docker.exposedByDefault=false"],
    [[], /^$/, "deploy: {labels: [traefik.enable=false]}"],
    [[], /port is not known/, "ports: [81]"],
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
  t.strictSame(withLabels(hook).routes, ["a.test/hook:80"], "what was open stays open");
  t.strictSame(withLabels([...hook, "routers.a.priority=99"]).routes, []);
});

t.test("labels of other kinds are listed", async (t) => {
  t.equal(
    convert(webFile("labels: [traefik.tcp.routers.a.rule=x]")).left[0]?.what,
    "traefik.tcp.routers.a.rule",
  );
});
