import { posix } from "node:path";
import t from "tap";
import { randomBelow, seededRandom } from "../../src/lib/index.ts";
import { HostRouter } from "../../src/proxy/host-router.ts";
import { normalizeHostName } from "../../src/proxy/http/client-hello.ts";

const router = new HostRouter(
  ["a.example/", "a.example/api", "a.example/api/v2/", "*.b.example/", "x.b.example/only"].map(
    (value) => {
      const slash = value.indexOf("/");
      return { host: value.slice(0, slash), path: value.slice(slash), value };
    },
  ),
);

const cases: readonly (readonly [host: string, target: string, expected: string | undefined])[] = [
  ["a.example", "/", "a.example/"],
  ["A.Example:8080", "/x?y=/api", "a.example/"],
  ["a.example.", "/api", "a.example/api"],
  ["a.example", "/api?x", "a.example/api"],
  ["a.example", "/api/", "a.example/api"],
  ["a.example", "/apis", "a.example/"],
  ["a.example", "/api/v2/z", "a.example/api/v2/"],
  ["one.b.example", "/", "*.b.example/"],
  ["one.two.b.example", "/", undefined],
  [".b.example", "/", undefined],
  ["b.example", "/", undefined],
  ["x.b.example", "/only/this", "x.b.example/only"],
  ["x.b.example", "/else", "*.b.example/"],
  ["[::1]:80", "/", undefined],
  ["", "/", undefined],
];

t.test(
  "match prefers an exact host to a single-label wildcard, then the longest path prefix",
  async (t) => {
    for (const [host, target, expected] of cases) {
      t.equal(router.match(host, target)?.value, expected, `${host}${target}`);
    }
  },
);

t.test("normalizeHostName strips only the port from an IPv6 host", async (t) => {
  t.strictSame(["[FD00::1]:80", "[fd00::1]"].map(normalizeHostName), ["[fd00::1]", "[fd00::1]"]);
});

t.test("match picks the longest path regardless of rule order", async (t) => {
  const paths = ["/a/b", "/", "/a"];
  const mixed = new HostRouter(paths.map((path) => ({ host: "h", path, value: path })));
  t.strictSame(
    paths.map((path) => mixed.match("h", path)?.value),
    paths,
  );
});

const shop = new HostRouter(
  ["/", "/admin", "/admin/open", "/b%C3%BCcher"].map((path) => ({
    host: "h",
    path,
    value: path,
    options: path === "/admin" ? { users: [] } : {},
  })),
);

/** Returns the matched rule and the target that is sent upstream. */
function outcome(target: string): readonly [rule: string | undefined, target: string] {
  const match = shop.match("h", target);
  return [
    match?.normalized?.refusal ? "refused" : match?.value,
    match?.normalized?.target ?? target,
  ];
}

t.test(
  "match normalizes paths, forwards the normalized form and rejects ambiguous ones",
  async (t) => {
    t.strictSame(outcome("/%61dmin/%61?a=/../%61"), ["/admin", "/admin/%61?a=/../%61"]);
    t.strictSame(outcome("/admin/open/%2E./x/."), ["/admin", "/admin/x/"]);
    t.strictSame(outcome("//admin"), ["/admin", "/admin"]);
    t.strictSame(outcome("/admin/../../x"), ["/", "/x"]);
    t.strictSame(outcome("/b%c3%bccher"), ["/b%C3%BCcher", "/b%C3%BCcher"]);
    for (const same of ["/a%2Fb;c//d%", "/Administrator"]) t.strictSame(outcome(same), ["/", same]);
    for (const ambiguous of [
      "/ADMIN",
      "/admin;x/y",
      "/admin%2Fx",
      "/admin/open/..;/x",
      "/%2561dmin",
    ]) {
      t.equal(outcome(ambiguous)[0], "refused", ambiguous);
    }
    t.equal(
      router.match("y.b.example", "//a/..%2f")?.normalized,
      undefined,
      "a host without path rules is not normalized",
    );
  },
);

t.test("no path spelling bypasses basic auth, however the application normalizes it", async (t) => {
  const readers: readonly ((path: string) => string)[] = [
    (path) => path.toLowerCase(),
    (path) => URL.parse(path, "http://h")?.pathname ?? "",
    (path) => posix.normalize(decodeURIComponent(path)),
    (path) => posix.normalize(decodeURIComponent(path).replaceAll("\\", "/")).toLowerCase(),
    (path) => posix.normalize(decodeURIComponent(path.replace(/;[^/]*/g, ""))),
  ];
  const parts = "/ / / / admin admin Admin %61dmin open x .. . %2e %2f %5c \\ ;".split(" ");
  const random = seededRandom(1);
  const part = () => parts[randomBelow(random, parts.length)];
  const targets = Array.from(
    { length: 20_000 },
    (_, i) => `/${Array.from({ length: 2 + (i % 8) }, part).join("")}`,
  );
  const isSecret = (path: string) =>
    readers.some((read) => /^\/admin\/(?!open\/)/.test(`${read(path)}/`));
  const open = targets.map(outcome).filter(([rule]) => rule !== "refused" && rule !== "/admin");
  t.ok(targets.filter(isSecret).length > 1_000 && open.length > 10_000);
  t.strictSame(
    open.filter(([, path]) => isSecret(path)),
    [],
  );
});
