import { execFileSync } from "node:child_process";
import t from "tap";
import { runSandboxed } from "../../../src/automation/gitops/render/io/sandbox.ts";
import { failureOf, needs, signal, startRendering } from "./render-harness.ts";

const configMap = (name: string, value = "a") =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\ndata:\n  key: ${value}\n`;
const chart = (name: string, rest = "") => `apiVersion: v2\nname: ${name}\nversion: 1.0.0\n${rest}`;
const dependency = (repository: string) =>
  chart("app", `dependencies: [{name: common, version: 1.0.0, repository: "${repository}"}]`);

t.test(
  "manifests are read recursively, and a broken one fails the render",
  needs("git"),
  async (t) => {
    const { render } = await startRendering(t);
    const { objects } = await render({
      "app/a.yaml": `${configMap("a")}---\n${configMap("b")}`,
      "app/more": { link: "../shared" },
      "shared/c.yml": configMap("c"),
      "app/.github/ci.yml": "on: push",
      "app/renovate.json": "{}",
    });
    t.strictSame(
      objects.map(({ place }) => place),
      ["app/a.yaml:1", "app/a.yaml:7", "app/more/c.yml:1"],
    );
    t.match(
      await failureOf(render({ "shared/c.yml": "kind: ConfigMap" })),
      /^render_failed: app\/more\/c.yml:1: /,
    );
    t.equal((await render({}, { path: "app/a.yaml" })).objects.length, 2);
  },
);

t.test("Kustomize sees the repository and nothing else", needs("bwrap", "kustomize"), async (t) => {
  const { render, writeOutside, repository } = await startRendering(t);
  const build = (text: string) => render({ "app/kustomization.yaml": text });
  await repository.commit({
    "base/kustomization.yaml": "resources: [a.yaml]",
    "base/a.yaml": configMap("a"),
  });
  t.has((await build("resources: [../base]\nnamePrefix: x-")).objects[0]?.object, {
    metadata: { name: "x-a" },
  });
  const canary = writeOutside("canary.yaml", "namePrefix: []");
  t.match(
    await failureOf(build(`resources: [${canary}]`)),
    /kustomization.yaml: .* outside the repository/,
  );
  t.match(await failureOf(build(`resources: ["${repository.https.url}"]`)), "remote bases");
  // Only the sandbox stops these two.
  t.match(
    await failureOf(build(`resources: [../base]\nconfigurations: [${canary}]`)),
    /kustomize failed: .*no such file/,
  );
  t.match(
    await failureOf(build(`resources: [../base]\nconfigurations: ["${repository.https.url}"]`)),
    "connection refused",
  );
  t.match(await failureOf(build("resources: []")), /^render_failed/);
});

t.test(
  "a chart with random values keeps its digest until an input changes",
  needs("bwrap", "helm"),
  async (t) => {
    const { render } = await startRendering(t);
    const settings = { files: ["prod.yaml"], helmValues: "c: 3" };
    const first = await render(
      {
        "app/Chart.yaml": dependency("file://../common"),
        "app/values.yaml": "{a: 1, b: 1, c: 1}",
        "app/prod.yaml": "{b: 2, c: 2}",
        "app/templates/a.yaml": configMap(
          "{{ .Release.Name }}-{{ .Values.a }}{{ .Values.b }}{{ .Values.c }}",
          '{{ include "random" . }}',
        ),
        "common/Chart.yaml": chart("common"),
        "common/templates/_a.tpl": '{{ define "random" }}{{ randAlpha 20 }}{{ end }}',
      },
      settings,
    );
    t.has(first.objects[0], {
      place: "app/templates/a.yaml",
      object: { metadata: { name: "shop-123" } },
    });
    const second = await render({ "app/README.md": "a", "app/staging.yaml": "b: 4" }, settings);
    t.notSame(second.objects, first.objects);
    t.strictSame(second.digests, first.digests);
    const third = await render(
      { "common/templates/_a.tpl": '{{ define "random" }}{{ .Files.Get "README.md" }}{{ end }}' },
      settings,
    );
    t.notSame(third.digests, first.digests);
    t.notSame((await render({ "app/README.md": "b" }, settings)).digests, third.digests);
  },
);

t.test(
  "Helm is confined and limited, and its errors name the template",
  needs("bwrap", "helm"),
  async (t) => {
    const { render, writeOutside, server, repository } = await startRendering(t);
    const canary = writeOutside("canary.json", "{}");
    const template = "app/templates/a.yaml";
    const cases = [
      [{ [template]: "\n{{ .Values.a.b }}" }, /^render_failed: .*templates\/a.yaml:2/],
      [{ [template]: "" }, /renders nothing/],
      [{ [template]: '{{ repeat 2000000000 "a" }}' }, /limit of 1 GiB of memory/],
      [{ [template]: configMap("a", '{{ repeat 17000000 "a" }}') }, /limit of 16 MiB of output/],
      [{ [template]: { link: canary } }, /outside the repository/],
      [{ "app/values.schema.json": `{"$ref": "file://${canary}"}` }, /no such file/],
      [{ "app/Chart.yaml": dependency(`file://${server.root}`) }, /outside the repository/],
      [{ "app/Chart.yaml": dependency(repository.https.url) }, /--chart-host/],
    ] as const;
    for (const [files, message] of cases)
      t.match(
        await failureOf(
          render({
            app: null,
            "app/Chart.yaml": chart("app"),
            [template]: configMap("a"),
            ...files,
          }),
        ),
        message,
      );
  },
);

t.test("a manifest that is not UTF-8 is neither garbled nor skipped", needs("git"), async (t) => {
  const { render } = await startRendering(t);
  const files = { "app/a.yaml": Buffer.from(configMap("a", "café"), "latin1") };
  t.match(await failureOf(render(files)), /^render_failed: app\/a.yaml is not UTF-8/);
  const kustomization = Buffer.from("\ufeffresources: []", "utf16le");
  t.match(
    await failureOf(render({ app: null, "app/kustomization.yaml": kustomization })),
    /^render_failed: app\/kustomization.yaml is not UTF-8 text. Save it as UTF-8.$/,
  );
});

t.test("a program that is killed is no fault of the commit", needs("bwrap"), async (t) => {
  const run = (script: string) =>
    failureOf(runSandboxed(["sh", "-c", script], { subject: "app", files: new Map(), signal }));
  t.match(await run("kill -KILL $$"), /^unavailable: app: sh was killed/);
  t.match(await run("exit 1"), /^render_failed/);
});

t.test(
  "other files count only if a packaged chart reads files",
  needs("bwrap", "helm"),
  async (t) => {
    const { render } = await startRendering(t);
    const library = (body: string) => ({
      "Chart.yaml": chart("common"),
      templates: { "_a.tpl": `{{ define "value" }}{{ ${body} }}{{ end }}` },
    });
    const cwd = t.testdir({
      random: library("randAlpha 9"),
      reading: library('.Files.Get "staging.yaml"'),
    });
    for (const name of ["random", "reading"]) {
      const before = await render({
        "app/Chart.yaml": chart("app"),
        "app/charts/common-1.0.0.tgz": execFileSync("tar", ["cz", name], { cwd }),
        "app/templates/a.yaml": configMap("a", '{{ include "value" . }}'),
        "app/staging.yaml": "a",
      });
      const after = await render({ "app/staging.yaml": "b" });
      t.equal(after.digests[0] === before.digests[0], name === "random", name);
    }
  },
);

t.test(
  "no format drops an object or a value silently",
  needs("bwrap", "kustomize", "helm"),
  async (t) => {
    const { render } = await startRendering(t);
    const merged = configMap("a") + configMap("b");
    const repeated = `${configMap("a")}  key: b\n`;
    const kustomization = "app/kustomization.yaml";
    const helm = { "app/Chart.yaml": chart("app") };
    const refused = [
      [{ "app/a.yaml": merged }, "app/a.yaml:7: a second object"],
      [
        { [kustomization]: "resources: [a.yaml]", "app/a.yaml": merged },
        "app/a.yaml:7: a second object",
      ],
      [{ [kustomization]: "resources: [a]\nresources: [b]" }, `${kustomization}:2: the key`],
      [{ [kustomization]: "resources: [a]\n---\nresources: [b]" }, `${kustomization}:2: only one`],
      [
        { ...helm, "app/templates/a.yaml": merged },
        "the output of app/templates/a.yaml:9: a second object",
      ],
      [
        { "app/Chart.yaml": `${dependency("file://../common")}\ndependencies: []` },
        "app/Chart.yaml:5: the key",
      ],
    ] as const;
    for (const [files, message] of refused)
      t.match(await failureOf(render({ app: null, ...files })), `render_failed: ${message}`);

    const accepted = [
      [{ "app/a.yaml": repeated }, ["app/a.yaml:7"]],
      [{ "app/a.yaml": configMap("a"), "app/b.YAML": configMap("b") }, ["app/b.YAML"]],
      [
        { ...helm, "app/values.yaml": "a: 1\na: 2", "app/templates/a.yaml": repeated },
        ["app/values.yaml:2", "the output of app/templates/a.yaml:9"],
      ],
      // The file of a generator is only data.
      [
        {
          [kustomization]: "configMapGenerator: [{name: a, files: [a.yaml]}]",
          "app/a.yaml": merged,
        },
        [],
      ],
    ] as const;
    for (const [files, places] of accepted) {
      const { warnings } = await render({ app: null, ...files });
      t.strictSame(
        warnings.map((text) => text.split(": ")[0]),
        places,
      );
    }
  },
);
