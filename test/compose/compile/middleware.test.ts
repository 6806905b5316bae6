import t from "tap";
import { withSecretsHidden, withSecretsRestored } from "../../../src/api/views/hide-secrets.ts";
import { formatSpecDiff } from "../../../src/model/spec/index.ts";
import { routeOptionsSpec } from "../../../src/model/spec/network/ingress-spec.ts";
import { sameValue } from "../../../src/model/state/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { put, stateAfter } from "../../model/state/states.ts";
import { findProblems, parseValid, web, webFile } from "../parse.ts";

const route = (keys: string) => `x-ingress: [{host: a.test, port: 81, ${keys}}]`;

t.test("non-ASCII hosts and paths are stored as browsers send them", async (t) => {
  t.strictSame(web('x-ingress: ["*.Bücher.example/süß:80"]').ingress, [
    { host: "*.xn--bcher-kva.example", path: "/s%C3%BC%C3%9F", port: 80 },
  ]);
  matchWhole(t, findProblems(webFile('x-ingress: ["ü@a.test:80"]')), [/is not a valid host name/]);
});

t.test("invalid middleware options are rejected", async (t) => {
  const cases: readonly (readonly [string, RegExp])[] = [
    ["rewrite: v2", /must be a path/],
    ["rewrite: /v2, strip_prefix: true", /keep one/],
    ["redirect: b.test", /a URL or a path/],
    ["redirect: {permanent: true}", /redirect.to/],
    ['request_headers: {A: "b\\r\\nC: d"}', /one line/],
    ["response_headers: {Content-Length: 1}", /managed by the proxy/],
    ["rate_limit: 100", /100\/s/],
    ["basic_auth: []", /has no users/],
    ['basic_auth: ["ann:hunter2"]', /^(?!.*hunter2).*htpasswd/s],
    [
      'path: "/admin/*", rate_limit: 1/s',
      /`\*` in `\/admin\/\*` is not a wildcard.*write `\/admin`/,
    ],
    ["cors: shop.example", /`shop.example` is not a CORS origin/],
    ["cors: {methods: [PUT]}", /`cors` has no origins/],
    ['cors: {origins: ["*"], headers: ["A: b"]}', /`A: b` is not valid in `cors.headers`/],
    ["hsts: 1y", /max_age/],
    ["trusted_proxies: [nginx]", /`nginx` .* is not an address/],
  ];
  for (const [keys, expected] of cases)
    matchWhole(t, findProblems(webFile(route(keys))), [expected], keys);
  matchWhole(t, findProblems(webFile("ports: [{target: 25, mode: host, x-proxy-protocol: v1}]")), [
    /mode `ingress`/,
  ]);
  t.notOk(routeOptionsSpec.safeParse({ rewrite: "/\r\n" }).success, "the API rejects them too");
});

t.test("rules that behave differently in other proxies get a notice", async (t) => {
  const cases: readonly (readonly [string, ...RegExp[]])[] = [
    ['path: "/*"', /not a wildcard.*write `\/`/],
    ['redirect: "https://a.test"', /redirects to itself.*https_redirect/],
    ["path: /docs, redirect: /docs/", /redirects to itself/],
    ['redirect: "https://b.test{uri}"', /`\{uri\}` in `redirect` is sent literally/],
    ["request_headers: {X-Real-IP: $$remote_addr}", /`\$remote_addr` in `request_headers`/],
    ['redirect: "https://a.test:8443"'],
    ['redirect: "https://a.test", tls: off'],
    ["redirect: /app"],
    [`response_headers: {NEL: '{"max_age":1}'}`],
  ];
  for (const [keys, ...expected] of cases)
    matchWhole(t, parseValid(webFile(route(keys))).notices, expected, keys);
});

t.test("the hint for a port in `host` points to the `port` key", async (t) => {
  matchWhole(t, findProblems(webFile('x-ingress: [{host: "a.test:81"}]')), [/`port` and `path`/]);
});

t.test("a redirect adds no port to the container", async (t) => {
  const moved = web('x-ingress: [{host: b.test, redirect: "http://a.test"}]');
  t.ok(sameValue(web("").template, moved.template));
});

t.test("an override file replaces only the route with the same host and path", async (t) => {
  const texts = [
    "x-ingress: [{host: a.test, port: 81}, {host: b.test, path: /x, port: 81}]",
    "x-ingress: [{host: a.test, port: 81, maintenance: true}, {host: c.test, path: /x, port: 81}]",
  ];
  const [service] = parseValid("", {
    files: texts.map((text, i) => ({ name: `${i}.yaml`, text: webFile(text) })),
  }).services;
  t.strictSame(
    service?.ingress.map(({ host, options }) => `${host} ${options?.isInMaintenance}`).sort(),
    ["a.test true", "b.test undefined", "c.test undefined"],
  );
});

t.test("views and plans show neither hashes nor tokens", async (t) => {
  const spec = web(
    route(
      'basic_auth: ["ann:{SHA}J+T7eNf5yfNY3emoIZ6bTWnLmRQ="], request_headers: {X-Api-Key: hunter2}',
    ),
  );
  const shown = withSecretsHidden(spec);
  t.notMatch(JSON.stringify(shown), /J\+T7|hunter2/);
  t.strictSame(withSecretsRestored([shown], stateAfter(put(spec))), [spec]);
  t.strictSame(formatSpecDiff(web(route("")), spec), [
    "ingress a.test/ https_redirect added: true",
    "ingress a.test/ request_headers added",
    "ingress a.test/ basic_auth added",
  ]);
});
