import { hash } from "node:crypto";
import { readdirSync, readFileSync, truncateSync, utimesSync } from "node:fs";
import type { RequestListener } from "node:http";
import { join } from "node:path";
import t, { type Test } from "tap";
import { stringify } from "yaml";
import {
  checkChartHost,
  findChartHostProblems,
} from "../../../../src/automation/gitops/charts/chart-hosts.ts";
import { ChartCache } from "../../../../src/automation/gitops/charts/io/chart-cache.ts";
import { createChartDownloader } from "../../../../src/automation/gitops/charts/io/download-charts.ts";
import {
  createUnpackBudget,
  inspectArchive,
} from "../../../../src/automation/gitops/charts/io/inspect-archive.ts";
import { maxArchiveBytes } from "../../../../src/automation/gitops/charts/remote-chart.ts";
import { findIndexEntry } from "../../../../src/automation/gitops/charts/repository-index.ts";
import { matchWhole } from "../../../match-whole.ts";
import { createDirectory, formatIndex, packChart, serveFiles } from "./chart-server.ts";

const { signal } = new AbortController();
const archive = await packChart("1.0.0");
const login = { username: "ann", password: "right" };
const basic = `Basic ${btoa("ann:right")}`;

/** Returns a function that downloads db 1.0.0. Only the repository's own host has logins. */
async function prepare(t: Test, repository: string) {
  const directory = await createDirectory(t);
  const target = join(directory, "charts/db.tgz");
  return async (hosts: string[], namespace = "shop") => {
    const download = createChartDownloader({
      hosts,
      namespace,
      cacheDirectory: join(directory, "cache"),
      openLogins: async (host) =>
        host === new URL(repository).host ? [{ ...login, password: "expired" }, login] : [],
    });
    await download([{ repository, name: "db", version: "1.0.0", target }], { signal });
    return readFileSync(target);
  };
}

function redirectTo(location: string): RequestListener {
  return (_request, response) => response.writeHead(302, { location }).end();
}

function protect(
  authorization: string,
  content: string | RequestListener,
  challenge = "Basic",
): RequestListener {
  return (request, response) => {
    if (request.headers.authorization !== authorization)
      response.writeHead(401, { "www-authenticate": challenge }).end();
    else if (typeof content === "string") response.end(content);
    else content(request, response);
  };
}

t.test(
  "a cached chart outlasts an outage, for its namespace and while its host is allowed",
  async (t) => {
    const { origin, files } = await serveFiles(t, {
      "/stable/index.yaml": formatIndex(archive),
      "/stable/db.tgz": archive,
    });
    const download = await prepare(t, `${origin}/stable`);
    t.same(await download([origin]), archive);
    files["/stable/index.yaml"] = (_request, response) => response.writeHead(503).end();
    t.same(await download([origin]), archive);
    await t.rejects(download([origin], "other"), {
      code: "fetch_failed",
      message: /db 1.0.0 .*status 503/,
    });
    await t.rejects(download([]), /may not connect/);
  },
);

for (const way of ["redirect", "index entry"]) {
  t.test(`the host of a chart's ${way} must be allowed, and gets no credential`, async (t) => {
    const storage = await serveFiles(t, { "/db.tgz": archive });
    const url = `${storage.origin}/db.tgz`;
    const { origin } = await serveFiles(t, {
      "/index.yaml": protect(basic, formatIndex(archive, way === "redirect" ? "db.tgz" : url)),
      "/db.tgz": protect(basic, redirectTo(url)),
    });
    const download = await prepare(t, origin);
    await t.rejects(download([origin]), { message: `--chart-host ${storage.origin}` });
    t.same(storage.requests, []);
    t.same(await download([origin, storage.origin]), archive);
    t.same(storage.requests, [{ url: "/db.tgz", authorization: undefined }]);
  });
}

t.test("an index may refer to a registry, whose token realm must be allowed", async (t) => {
  const realm = await serveFiles(t, { "/token": protect(basic, '{"token": "granted"}') });
  const challenge = `Bearer realm="${realm.origin}/token",service="charts",scope="repository:db:pull"`;
  const digest = `sha256:${hash("sha256", archive)}`;
  const layers = [{ mediaType: "application/vnd.cncf.helm.chart.content.v1.tar+gzip", digest }];
  const { origin, files } = await serveFiles(t, {
    "/v2/db/manifests/1.0.0": protect("Bearer granted", JSON.stringify({ layers }), challenge),
    [`/v2/db/blobs/${digest}`]: archive,
  });
  files["/index.yaml"] = formatIndex(archive, `${origin.replace("http", "oci")}/db:1.0.0`);
  const download = await prepare(t, origin);
  await t.rejects(download([origin]), { message: `--chart-host ${realm.origin}` });
  t.same(realm.requests, []);
  t.same(await download([origin, realm.origin]), archive);
  t.equal(realm.requests.at(-1)?.url, "/token?service=charts&scope=repository%3Adb%3Apull");
});

t.test("a bad response is explained, and is not cached", async (t) => {
  const { origin, files } = await serveFiles(t, {});
  const download = await prepare(t, origin);
  const publish = (file: Buffer) => ({ "/index.yaml": formatIndex(file), "/db.tgz": file });
  const cases: [typeof files, RegExp][] = [
    [{ "/index.yaml": "<html>" }, /not a Helm index/],
    [{ "/index.yaml": "entries: {}" }, /does not list it/],
    [{ "/index.yaml": formatIndex(archive, "file:///db.tgz") }, /refers to a file: URL/],
    [{ "/index.yaml": protect("Basic other", "") }, /denies access.*skein registry login/],
    [{ "/db.tgz": redirectTo("/db.tgz") }, /redirects more than 5 times/],
    [{ "/db.tgz": "replaced" }, /does not have the digest/],
    [{ "/db.tgz": Buffer.alloc(maxArchiveBytes + 1) }, /exceeds the limit of 10/],
    [publish(archive.subarray(0, 100)), /not a chart's archive/],
    [publish(await packChart("2.0.0")), /another chart or version/],
  ];
  for (const [changed, message] of cases) {
    Object.assign(files, publish(archive), changed);
    await t.rejects(download([origin]), message);
  }
  Object.assign(files, publish(archive));
  t.same(await download([origin]), archive);
});

t.test("the limit on unpacked size includes nested archives", async (t) => {
  const inner = await packChart("1.0.0", { zeros: Buffer.alloc(1_000_000) });
  const outer = await packChart("1.0.0", { "charts/inner.tgz": inner });
  const chart = { repository: "", name: "db", version: "1.0.0", target: "" };
  await t.resolves(inspectArchive(outer, chart, createUnpackBudget({ signal }, 1_100_000)));
  await t.rejects(inspectArchive(outer, chart, createUnpackBudget({ signal }, 900_000)), {
    code: "too_large",
  });
});

t.test("the cache evicts the least recently used chart, and ignores a damaged one", async (t) => {
  const directory = await createDirectory(t);
  const listFiles = () => readdirSync(directory).map((name) => join(directory, name));
  const cache = new ChartCache(directory, 2_500);
  const content = Buffer.alloc(1_000);
  await cache.put("used", content);
  await cache.put("unused", content);
  for (const file of listFiles()) utimesSync(file, 1, 1);
  await cache.get("used");
  await cache.put("new", content);
  t.equal(await cache.get("unused"), undefined);
  t.same(await cache.get("used"), content);
  for (const file of listFiles()) truncateSync(file, 500);
  t.equal(await cache.get("new"), undefined);
});

t.test("a version is found in a large index, in each layout", async (t) => {
  const list = (name: string) =>
    ["1.0.10", "1.0.1-rc.1", "v1.0.1", "1.0.0"].map((version) => ({
      dependencies: [{ name: "common", version: "1.0.1" }],
      description: "- text\n\n".repeat(2_500),
      urls: [`${name}-${version}.tgz`],
      version,
    }));
  const index = {
    entries: { "db-ha": list("db-ha"), db: list("db"), web: list("web") },
    generated: "today",
  };
  for (const text of [
    stringify(index),
    stringify(index, { indentSeq: false }),
    JSON.stringify(index),
  ]) {
    t.same(findIndexEntry(text, { name: "db", version: "1.0.1" })?.urls, ["db-v1.0.1.tgz"]);
    t.same(findIndexEntry(text, { name: "web", version: "1.0.0" })?.urls, ["web-1.0.0.tgz"]);
    t.equal(findIndexEntry(text, { name: "cache", version: "1.0.0" }), undefined);
  }
});

t.test("an allowed host fixes the scheme and the port", async (t) => {
  const hosts = ["Charts.test:443", "*.cdn.test", "http://plain.test:5000"];
  for (const url of ["https://charts.test/a", "https://a.b.cdn.test", "http://plain.test:5000"])
    t.doesNotThrow(() => checkChartHost(hosts, new URL(url)), url);
  for (const url of [
    "http://charts.test",
    "https://charts.test:8443",
    "https://mycdn.test",
    "https://a.charts.test",
  ])
    t.throws(() => checkChartHost(hosts, new URL(url)), /may not connect/, url);
  t.same(findChartHostProblems(hosts), []);
  for (const host of ["", "*", "charts.test/stable", "charts.test:70000", "ann:secret@charts.test"])
    matchWhole(t, findChartHostProblems([host]), [/^--chart-host: (?!.*secret)/], host);
});
