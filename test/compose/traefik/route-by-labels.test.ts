import t from "tap";
import { stringify } from "yaml";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { convertManifest } from "../../../src/compose/traefik/convert.ts";
import type { Manifest } from "../../../src/model/spec/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { findProblems, parseValid } from "../parse.ts";

type Setup = {
  /** Without `traefik.http.`, besides those of the router `a` for `a.test`. */
  readonly labels?: readonly string[];
  readonly web?: object;
  readonly flags?: readonly string[];
  readonly proxy?: object;
  readonly files?: Readonly<Record<string, string>>;
};

const optIn = "x-ingress-from: traefik\n";
const login = "middlewares.login.basicauth.users=ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";
const http = (...labels: readonly string[]) => labels.map((each) => `traefik.http.${each}`);

function project({ labels = [], web, flags = [], proxy, files = {} }: Setup) {
  const services = {
    proxy: {
      image: "traefik:v3",
      command: ["--entrypoints.web.address=:80", "--entrypoints.tls.address=:443", ...flags],
      ports: ["80:80", "443:443"],
      volumes: ["./conf:/etc/traefik", "/var/run/docker.sock:/var/run/docker.sock"],
      ...proxy,
    },
    web: {
      image: "web",
      expose: [81],
      depends_on: ["proxy"],
      labels: http("routers.a.rule=Host(`a.test`)", ...labels),
      ...web,
    },
  };
  const access = {
    readFile: (path: string) => files[path.replace("./conf/", "")],
    listFiles: (path: string) => (path === "./conf" ? Object.keys(files) : undefined),
  };
  return { text: stringify({ services }), access };
}

function deploy(setup: Setup) {
  const { text, access } = project(setup);
  return parseValid(optIn + text, access);
}

function convert(setup: Setup) {
  const { text, access } = project(setup);
  return parseValid(convertManifest(text, parseValid(text).services, {}, access).text);
}

const rulesOf = ({ services }: Manifest) => services.flatMap(({ ingress }) => ingress);

t.test("x-ingress-from routes as `convert` does, and disables Traefik", async (t) => {
  const setup = { labels: ["routers.a.entrypoints=tls", "routers.a.middlewares=login", login] };
  const manifest = deploy(setup);
  const [proxy, web] = manifest.services;
  matchWhole(t, rulesOf(manifest), [{ host: "a.test", port: 81, https: { redirects: true } }]);
  t.strictSame(web, convert(setup).services[1]);
  t.strictSame([proxy?.mode, proxy?.ports], [{ kind: "replicated", replicas: 0 }, []]);
  matchWhole(t, manifest.notices, [/`proxy` is not started/, /without Traefik's certificate/]);
  t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
});

t.test("a middleware of an entry point protects its routes", async (t) => {
  const flags = ["web", "tls"].map((name) => `--entrypoints.${name}.http.middlewares=login@docker`);
  t.equal(rulesOf(deploy({ flags, labels: [login] }))[0]?.options?.users?.[0]?.name, "ann");
});

const restrictions = [
  "middlewares.lan.ipAllowList.sourceRange=10.0.0.0/8, fd00::/8",
  "middlewares.office.ipWhiteList.sourceRange[0]=10.1.0.0/16",
  "middlewares.sso.forwardAuth.address=http://auth:9091/verify?rd=x",
  "middlewares.sso.forwardAuth.trustForwardHeader=true",
  "middlewares.sso.forwardAuth.authResponseHeaders=Remote-User, Remote-Groups",
  "middlewares.all.chain.middlewares=lan,office@docker,sso",
];

t.test("allow-lists and forwardAuth are translated, converted and exported", async (t) => {
  const setup = { labels: ["routers.a.middlewares=all", ...restrictions] };
  const manifest = deploy(setup);
  t.strictSame(rulesOf(manifest)[0]?.options, {
    allow: ["10.1.0.0/16"],
    forwardAuth: { url: "http://auth:9091/verify?rd=x", headers: ["Remote-User", "Remote-Groups"] },
  });
  t.strictSame(rulesOf(convert(setup)), rulesOf(manifest));
  t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
  const [single] = rulesOf(deploy({ labels: ["routers.a.middlewares=lan", ...restrictions] }));
  t.strictSame(single?.options, { allow: ["10.0.0.0/8", "fd00::/8"] });
});

t.test("forwardAuth's authSigninURL becomes the sign-in page", async (t) => {
  const signIn = "middlewares.sso.forwardAuth.authSigninURL=https://sso.test/start";
  const [rule] = rulesOf(
    deploy({ labels: ["routers.a.middlewares=sso", signIn, ...restrictions] }),
  );
  t.equal(rule?.options?.forwardAuth?.signIn, "https://sso.test/start");
});

t.test("a restriction that would be weaker than Traefik's leaves no route", async (t) => {
  for (const [used, label] of [
    ["x", "x.chain.middlewares=lan,missing"],
    ["x", "x.ipallowlist.sourcerange="],
    ["lan,x", "x.ipallowlist.sourcerange=192.0.2.1"],
    ["sso", "sso.forwardauth.authResponseHeadersRegex=^Remote-"],
    ["sso,x", "x.forwardauth.address=http://second"],
    ["x,sso", "x.addprefix.prefix=/admin"],
    ["x,sso", "x.headers.customrequestheaders.X-Required-Role=admin"],
  ] as const) {
    const labels = [`routers.a.middlewares=${used}`, `middlewares.${label}`, ...restrictions];
    t.strictSame(rulesOf(deploy({ labels })), [], label);
  }
  const admin = [
    "routers.b.rule=Host(`a.test`) && PathPrefix(`/admin`)",
    "routers.b.middlewares=lan",
  ];
  const paths = rulesOf(deploy({ labels: [...admin, ...restrictions] })).map(({ path }) => path);
  t.strictSame(paths, ["/admin"], "the open router would get /admin.php");
});

t.test("protection that cannot be honoured leaves no route, also in `convert`", async (t) => {
  const admin = "routers.b.rule=Host(`a.test`) && PathPrefix(`/admin/`)";
  const dynamic = (text: string) => ({
    flags: ["--providers.file.directory=/etc/traefik/"],
    files: { "more.yml": text },
  });
  const cases: readonly (readonly [Setup, RegExp])[] = [
    [{ labels: ["routers.a.middlewares=sso@file"] }, /`sso@file`/],
    [
      {
        labels: [
          "routers.a.middlewares=c",
          "middlewares.c.chain.middlewares=lan",
          "middlewares.lan.ipallowlist.sourcerange=10.0.0.0/8",
          "middlewares.lan.ipallowlist.ipstrategy.depth=1",
        ],
      },
      /ipallowlist/,
    ],
    [{ labels: ["routers.a.middleware=login", login] }, /`middleware` is unknown/],
    [{ labels: ["router.a.middlewares=login", login] }, /router.a.middlewares` is unknown/],
    [{ labels: ["services.a.middlewares=login", login] }, /services.a.middlewares` is unknown/],
    [
      { labels: ["routers.a.middlewares=login", login], proxy: { labels: http(`${login}x`) } },
      /differently/,
    ],
    [{ flags: ["--entryPoints.tls.http.middlewares", "sso@file"] }, /whole entry point `tls`/],
    [{ proxy: { environment: ["TRAEFIK_ENTRYPOINTS_TLS_HTTP_TLS_OPTIONS=m"] } }, /client cert/],
    [
      { files: { "traefik.yml": "entryPoints: {web: {http: {middlewares: [sso@file]}}}" } },
      /`sso@file`/,
    ],
    [
      {
        files: {
          "traefik.toml": '# a\n[entryPoints.web.http]\n  middlewares = [\n  "sso@file",\n]\n',
        },
      },
      /`sso@file`/,
    ],
    [dynamic("tls: {options: {default: {clientAuth: {caFiles: [ca.pem]}}}}"), /default TLS/],
    [dynamic("http: {routers: {b: {rule: 'Host(`a.test`) && Path(`/x`)'}}}"), /of the router `b`/],
    [{ proxy: { ports: ["127.0.0.1:80:80"] } }, /may not be public/],
    [{ proxy: { command: "--entrypoints.web.address=10.0.0.1:80" } }, /may not be public/],
    [{ flags: ["--providers.docker.constraints=Label(`zone`,`public`)"] }, /`constraints`/],
    [{ labels: [admin, "routers.b.middlewares=sso"] }, /of the router `b`/],
    [
      {
        labels: [admin, "routers.b.middlewares=r,sso", "middlewares.r.redirectscheme.scheme=https"],
      },
      /of the router `b`/,
    ],
    [
      {
        proxy: { labels: http("routers.b.rule=PathPrefix(`/admin`)", "routers.b.middlewares=sso") },
      },
      /of the router `b`/,
    ],
    // Refusing `c` refuses `b` on another host, which in turn refuses `a`.
    [
      {
        labels: [
          "routers.b.rule=Host(`a.test`, `b.test`) && PathPrefix(`/admin/`)",
          "routers.b.middlewares=login",
          login,
          "routers.c.rule=Host(`b.test`) && Path(`/admin/x`)",
        ],
      },
      /`a` of `web` is refused.*of the router `b`/,
    ],
  ];
  for (const [setup, why] of cases) {
    const manifest = deploy(setup);
    t.strictSame([rulesOf(manifest), rulesOf(convert(setup))], [[], []], JSON.stringify(setup));
    t.match(manifest.notices.join("\n"), why);
  }
});

t.test("configuration that restricts nothing keeps the route", async (t) => {
  const initContainers: readonly Setup[] = [
    { proxy: { command: [] }, files: { "traefik.toml": '[entryPoints.a]\naddress = ":80" # all' } },
    {
      flags: ["--providers.docker.constraints=Label(`zone`, `public`)"],
      web: { deploy: { labels: ["zone=public"] } },
    },
    {
      labels: ["routers.a.entrypoints=tls"],
      proxy: {
        labels: http(
          "routers.b.rule=HostRegexp(`{any:.+}`)",
          "routers.b.entrypoints=web",
          "routers.b.middlewares=to-https@file",
        ),
      },
    },
    {
      proxy: {
        labels: http("routers.b.rule=Host(`proxy.test`)", "routers.b.service=api@internal"),
      },
    },
  ];
  for (const setup of initContainers) matchWhole(t, rulesOf(deploy(setup)), [{ host: "a.test" }]);
});

t.test("unreadable Traefik configuration rejects the manifest", async (t) => {
  const initContainers: readonly Setup[] = [
    { flags: ["--configFile=/other.yml"] },
    { flags: ["--providers.file.directory=/rules"] },
    { proxy: { volumes: ["/srv/traefik.yml:/traefik.yml"] } },
    { proxy: { command: [] } },
    { files: { "traefik.toml": '[entryPoints.web]\nhttp = { middlewares = ["sso"] }' } },
  ];
  for (const setup of initContainers) {
    const { text, access } = project(setup);
    matchWhole(t, findProblems(optIn + text, access), [/of `proxy` cannot be read here/]);
    t.strictSame(rulesOf(convert(setup)), []);
  }
});

t.test("an assumed port and labels that route nothing get a notice", async (t) => {
  const cases = [
    [{ expose: [] }, /port 80 is assumed/],
    [{ expose: [90, 82] }, /port 82 is assumed/],
    [{ "x-ingress": ["b.test"] }, /has `x-ingress`/],
    [{ labels: ["traefik.tcp.routers.a.rule=HostSNI(`*`)"] }, /tcp.* routes nothing/],
    [{ labels: ["traefik.enable=true"] }, /enable.* routes nothing/],
  ] as const;
  for (const [web, notice] of cases) t.match(deploy({ web }).notices.join("\n"), notice);
});

t.test("CORS labels become the route's option, and a regular expression is refused", async (t) => {
  const withCors = (...settings: readonly string[]) => ({
    labels: [
      "routers.a.middlewares=cors",
      ...settings.map((each) => `middlewares.cors.headers.accessControl${each}`),
    ],
  });
  const setup = withCors(
    "AllowOriginList=https://shop.test, shop.test",
    "AllowMethods=GET,PUT",
    "AllowHeaders[0]=X-Token",
    "AllowCredentials=true",
    "MaxAge=100",
  );
  for (const manifest of [deploy(setup), convert(setup)])
    t.strictSame(rulesOf(manifest)[0]?.options?.cors, {
      origins: ["https://shop.test"],
      methods: "GET, PUT",
      headers: "X-Token",
      allowsCredentials: true,
      maxAgeMs: 100_000,
    });
  t.equal(rulesOf(deploy(withCors("MaxAge=100")))[0]?.options, undefined, "no origin is allowed");
  const { text, access } = project(withCors("AllowOriginListRegex=^https://.*[.]shop[.]test"));
  matchWhole(t, findProblems(optIn + text, access), [/is not a CORS origin/]);
});

t.test("`sslRedirect` keeps a route off plain HTTP", async (t) => {
  for (const redirects of [true, false]) {
    const labels = [
      "routers.a.entrypoints=web",
      "routers.a.middlewares=secure",
      `middlewares.secure.headers.sslRedirect=${redirects}`,
    ];
    t.equal(rulesOf(deploy({ labels }))[0]?.https?.redirects, redirects);
  }
});
