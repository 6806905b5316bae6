import { readdirSync } from "node:fs";
import t from "tap";
import type { Files } from "./git-server.ts";
import { failureOf, needs, startRendering } from "./render-harness.ts";

const options = needs("git");
const project = (web: object, top: object = {}): Files => ({
  "app/compose.yaml": JSON.stringify({ services: { web: { image: "web", ...web } }, ...top }),
});

t.test("a service's digest changes with its own inputs only", options, async (t) => {
  const { render, directory } = await startRendering(t);
  const services = {
    api: { build: "api", image: "nginx" },
    db: { image: "db", secrets: ["password"] },
    web: { image: "web", volumes: ["./site:/site:ro"] },
  };
  let previous = await render({
    ...project({}, { name: "other", services, secrets: { password: { file: "password" } } }),
    "app/api/Dockerfile": "FROM scratch",
    "app/api/.dockerignore": "*.md",
    "app/password": "1",
    "app/site": { link: "../shared" },
    "shared/index.html": "1",
  });
  t.match(previous.services[0]?.spec, { namespace: "shop", template: { image: /^shop-api:git-/ } });
  const cases: [Files, string[]][] = [
    [{ "app/api/README.md": "2", "app/notes": "2", unused: { link: "/nonexistent" } }, []],
    [{ "app/api/main.c": "2" }, ["api"]],
    [{ "app/password": "2" }, ["db"]],
    [{ "shared/index.html": "2" }, ["web"]],
  ];
  for (const [files, expected] of cases) {
    const next = await render(files);
    t.strictSame(
      next.services
        .filter(({ digest }) => !previous.digests.includes(digest))
        .map(({ spec }) => spec.name),
      expected,
    );
    previous = next;
  }
  t.strictSame(readdirSync(directory), [], "no checkout is left");
});

t.test("x-behavior in an override file changes a source's services", options, async (t) => {
  const { render } = await startRendering(t);
  const before = await render(project({}));
  const after = await render({ "app/compose.override.yaml": "x-behavior: compose" });
  t.match(after.services[0]?.spec, {
    onlyReportsHealth: true,
    template: { restart: { condition: "none" } },
  });
  t.not(after.digests[0], before.digests[0], "so the next sync deploys it");
});

t.test("variables come from the source and .env, never from the daemon", options, async (t) => {
  const { render } = await startRendering(t);
  process.env["CANARY"] = "of-the-node";
  const { services, warnings } = await render(
    { ...project({ image: "web:$A$B$CANARY", environment: ["CANARY"] }), "app/.env": "A=1\nB=2" },
    { variables: { B: "3" } },
  );
  t.equal(services[0]?.spec.template.image, "web:13");
  t.notMatch(JSON.stringify(services), "of-the-node");
  t.match(warnings.join(), /app\/compose.yaml:1:\d+: .*CANARY/);
});

t.test("no path of a Compose file leaves the repository", options, async (t) => {
  const { render, writeOutside, repository, server, directory } = await startRendering(t);
  const absolute = writeOutside("canary", "A=1");
  const relative = "../../../../canary";
  await repository.commit({
    "app/absolute": { link: absolute },
    "app/folder/relative": { link: `../${relative}` },
    "app/top": { link: ".." },
    "app/chained": { link: "top/../../../canary" },
    "app/loop": { link: "loop" },
    "app/api/Dockerfile": "FROM scratch",
  });
  const paths = [absolute, relative, "~/canary", "absolute", "folder/relative", "chained", "loop"];
  const message = await failureOf(render(project({ env_file: paths })));
  t.equal(
    message.match(/app\/compose.yaml:1:\d+: .*outside the repository/g)?.length,
    paths.length,
  );
  const build = (keys: object) => ({ build: { context: "api", ...keys } });
  const cases = [
    project({}, { include: [relative] }),
    project({ extends: { file: "absolute", service: "a" } }),
    project({ secrets: ["a"] }, { secrets: { a: { file: absolute } } }),
    project({ configs: ["a"] }, { configs: { a: { file: "chained" } } }),
    ...[relative, "~/canary", "./folder"].map((path) => project({ volumes: [`${path}:/a`] })),
    project(build({ context: server.root })),
    project(build({ dockerfile: absolute })),
    project(build({ additional_contexts: { a: "../.." } })),
    project(build({ additional_contexts: { a: `oci-layout://${server.root}` } })),
    project(build({ ssh: [`a=${absolute}`] })),
    project(build({ network: "host" })),
    project(build({ secrets: ["a"] }), { secrets: { a: { file: relative } } }),
    { ...project({}), "app/.env": { link: absolute } },
  ];
  for (const files of cases)
    t.match(
      await failureOf(render(files)),
      /^render_failed: .*outside the repository/,
      JSON.stringify(files),
    );
  const linked = {
    ...project({ volumes: [`${relative}:/a`] }),
    "app/.env": null,
    "a/b/c/d": { link: "../../../app" },
  };
  t.match(await failureOf(render(linked, { path: "a/b/c/d" })), "outside the repository");
  t.match(await failureOf(render({}, { path: "../../.." })), "outside the repository");
  t.strictSame(readdirSync(directory), [], "no checkout is left");
});

t.test("a submodule or LFS file is refused where it is used", options, async (t) => {
  const { render, server } = await startRendering(t);
  await (await server.createRepository("shop.git/theme")).commit({ file: "" });
  const pointer = `version https://git-lfs.github.com/spec/v1\noid sha256:${"0".repeat(64)}\nsize 1\n`;
  t.equal((await render({ ...project({}), "app/site/logo": pointer })).format, "compose");
  t.match(
    await failureOf(render(project({ volumes: ["./site:/a"] }))),
    "app/site/logo is stored in Git LFS",
  );
  t.match(
    await failureOf(render(project({ volumes: ["../theme.git/file:/a"] }))),
    "theme.git is a submodule",
  );
});

t.test("a path above the project is answered with the folder to choose", options, async (t) => {
  const { render } = await startRendering(t);
  for (const name of ["compose.yaml", "Chart.yaml", "kustomization.yaml"]) {
    const files = { app: null, [`app/${name}`]: "name: shop" };
    t.match(await failureOf(render(files, { path: "." })), /--path app$/, name);
  }
  const manifest = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: compose}";
  t.has(await render({ app: null, "app/more/compose.yaml": manifest }), { format: "manifests" });
});

t.test("an empty or broken project is an error", options, async (t) => {
  const { render } = await startRendering(t);
  const cases: [Files, RegExp][] = [
    [{}, /^render_failed: The path app does not exist/],
    [{ "app/README.md": "" }, /^render_failed: The path app renders nothing/],
    [{ "app/compose.yaml": "" }, /^render_failed: app\/compose.yaml:1:1/],
    [{ "app/compose.yaml": "services:\n  web:\n    imag: a" }, /app\/compose.yaml:3:5/],
  ];
  for (const [files, message] of cases) t.match(await failureOf(render(files)), message);
});

t.test("a build is refused unless the source allows builds", options, async (t) => {
  const { render } = await startRendering(t);
  const files = { ...project({ build: "." }), "app/Dockerfile": "FROM scratch" };
  await t.rejects(render(files, { allowsBuilds: undefined }), /shop --allow-builds/);
});

t.test("configs cannot multiply one file, variable or text", options, async (t) => {
  const { render } = await startRendering(t);
  const long = "x".repeat(500_000);
  const keys = Array.from({ length: 269 }, (_, index) => `c${index}`);
  const manyConfigs = (source: object) =>
    project({ configs: keys }, { configs: Object.fromEntries(keys.map((key) => [key, source])) });
  const manyMounts = project(
    { configs: keys.map((key) => ({ source: "c", target: `/${key}` })) },
    { configs: { c: { content: long } } },
  );
  for (const files of [manyConfigs({ file: "f" }), manyConfigs({ environment: "A" }), manyMounts]) {
    const message = await failureOf(render({ ...files, "app/f": long, "app/.env": `A=${long}` }));
    t.match(message, "secrets and configs exceed 128 MiB");
  }
});
