// Dependencies as real Helm pushes, locks and reads them.

import { join } from "node:path";
import t from "tap";
import { stringify } from "yaml";
import { resolveDependencies } from "../../../../src/automation/gitops/charts/io/dependencies.ts";
import { createChartDownloader } from "../../../../src/automation/gitops/charts/io/download-charts.ts";
import { Checkout } from "../../../../src/automation/gitops/render/io/checkout.ts";
import { fetchCommit } from "../../../../src/automation/gitops/render/io/git.ts";
import { Decryptor } from "../../../../src/automation/gitops/render/io/sops.ts";
import { configureOutbound } from "../../../../src/lib/io/outbound.ts";
import { matchWhole } from "../../../match-whole.ts";
import type { Files } from "../git-server.ts";
import { needs, signal, startRendering } from "../render-harness.ts";
import { createDirectory, packChart, startChartRegistry } from "./chart-server.ts";

const templates = {
  "values.yaml": "size: small\nshared: {a: 1}",
  "templates/map.yaml":
    "kind: ConfigMap\ndata: {is: '{{ .Chart.Name }} {{ .Chart.Version }} {{ .Values.size }}'}",
};

t.test("charts of a private registry", needs("git", "helm", "docker-registry"), async (t) => {
  const { repository, ageKey } = await startRendering(t);
  const registry = await startChartRegistry(t);
  await registry.push(await packChart("1.0.0+build.1", templates));
  await registry.push(await packChart("1.1.0", templates));
  const namespace = "shop";
  const download = createChartDownloader({
    hosts: [registry.host],
    namespace,
    cacheDirectory: await createDirectory(t),
    openLogins: async () => [registry.login],
  });
  const warnings: string[] = [];
  const declare = (...list: object[]) => {
    const dependencies = list.map((fields) => ({
      name: "db",
      repository: registry.repository,
      ...fields,
    }));
    return {
      "app/Chart.yaml": stringify({
        apiVersion: "v2",
        name: "app",
        version: "0.1.0",
        dependencies,
      }),
    };
  };
  async function render(files: Files) {
    const commit = await repository.commit(files);
    const directory = await createDirectory(t);
    const { root, entries } = await fetchCommit(repository.https, { commit, directory, signal });
    const checkout = new Checkout(root, entries);
    const { remote } = await resolveDependencies({
      settings: { namespace, path: "app" },
      checkout,
      decryptor: new Decryptor(checkout, { ageKey, path: ".", namespace }),
      directory: "app",
      files: [],
      digest: String,
      warn: (text) => warnings.push(text),
      signal,
    });
    await download(remote, { signal });
    return await registry.helm("template", join(root, "app"));
  }

  await t.rejects(render(declare({ version: "1.0.0+build.1" })), /--outbound-ca-file/);
  using _outbound = configureOutbound({ ca: registry.ca });
  t.match(await render({}), "db 1.0.0+build.1 small", "an exact version needs no lock");
  await t.rejects(render(declare({ version: "9.0.0" })), /9.0.0 does not exist/);
  await t.rejects(render(declare({ version: "1.1.0", repository: "@stable" })), /Write its https/);
  await t.rejects(render(declare({ version: "1.1.0", name: "../db" })), /not the name of a chart/);

  const ranges = declare(
    { version: ">=1.0.0 <2.0.0", tags: ["data"], condition: "db.enabled", enabled: false },
    {
      alias: "cache",
      version: "1.x.x",
      "import-values": [{ parent: "imported", child: "shared" }],
    },
  );
  await t.rejects(render(ranges), { code: "render_failed", message: /Chart.lock is missing/ });
  await registry.helm("dependency", "update", join(repository.directory, "app"));
  await registry.push(await packChart("1.2.0", templates));
  t.match(
    await render({ "app/charts": null }),
    /cache 1.1.0 small.*db 1.1.0 small/s,
    "the lock pins",
  );
  await t.rejects(render(declare({ version: "~1.2.0" })), /Chart.lock is out of date/);

  await registry.stop();
  await t.rejects(
    render({ ...ranges, "app/values.yaml": "size: large" }),
    /no chart reads the key size.*db, cache/,
  );
  t.match(
    await render({ "app/values.yaml": "size: &size large\ndb: {size: *size}" }),
    "db 1.1.0 large",
  );
  matchWhole(t, warnings, [/no chart reads the key size/]);
  await t.rejects(render(declare({ version: "1.2.0" })), {
    code: "fetch_failed",
    message: /ECONNREFUSED/,
  });
});

t.test(
  "the files that a remote library may read are inputs of the release",
  needs("git"),
  async (t) => {
    const { open } = await startRendering(t);
    const digestAfter = async (files: Files) => {
      await using rendered = await open(files);
      return rendered.format === "chart" && rendered.digest;
    };
    const dependencies = [{ name: "common", version: "1.0.0", repository: "oci://charts.test" }];
    const first = await digestAfter({
      "app/Chart.yaml": stringify({
        apiVersion: "v2",
        name: "app",
        version: "0.1.0",
        dependencies,
      }),
      "app/templates/all.yaml": '{{ include "common.all" . }}',
    });
    t.equal(await digestAfter({ "app/README.md": "App", "app/values-test.yaml": "a: 1" }), first);
    t.not(await digestAfter({ "app/files/app.conf": "a = 1" }), first);
  },
);
