import { execFileSync } from "node:child_process";
import { join } from "node:path";
import t from "tap";
import { relativizePwdMounts } from "../../../../src/client/deploy/file-sync/pwd-mounts.ts";
import { parseValid } from "../../../compose/parse.ts";
import { shortDirectory } from "../../../e2e/directory.ts";

const here = shortDirectory(t);

function submitted(
  volumes: readonly string[],
  {
    running = [] as readonly string[],
    inPlace = [] as readonly string[],
    projectPath = ".",
    PWD = here,
  } = {},
) {
  const textOf = (volumes: readonly string[]) =>
    JSON.stringify({ services: { web: { image: "x", volumes } } });
  const files = {
    files: [{ name: "c.yaml", text: textOf(volumes) }],
    environment: { PWD },
    projectPath,
  };
  const notes: string[] = [];
  const services = relativizePwdMounts(parseValid("", files), {
    ...{ files, workingDirectory: here, note: (text) => notes.push(text) },
    inPlace,
    running: parseValid(textOf(running)).services,
  });
  const sources = services[0]?.template.mounts.map(({ source }) => source?.replace(here, "HERE"));
  return { template: services[0]?.template, sources, notes: notes.join("") };
}

t.test("a path that starts with $PWD is synced like a relative one", async (t) => {
  t.strictSame(
    submitted(["$PWD/a/:/1:ro", "$PWD:/2", "$PWD/../b:/3", "/:/host:ro"]),
    submitted(["./a:/1:ro", ".:/2", "../b:/3", "/:/host:ro"]),
  );
  t.strictSame(submitted(["$PWD/a:/1"], { projectPath: "deploy" }).sources, ["../a"]);
});

t.test("a $PWD path that a service already uses on its node stays a host path", async (t) => {
  const { sources, notes } = submitted(["$PWD/data:/1", "$PWD/data/sub:/2", "$PWD/new:/3"], {
    running: [`${here}/data:/1`],
  });
  t.strictSame(sources, ["HERE/data", "HERE/data/sub", "./new"]);
  t.match(notes, /data is mounted from each node.*write `\.\/data`/);
});

t.test("a path that a copy cannot replace stays a host path", async (t) => {
  execFileSync("mkfifo", [join(here, "pipe")]);
  for (const mount of [
    `${here}/a:/a`,
    "$PWD:$PWD",
    "$PWD/pipe:/a",
    "$PWD/a:/a:rshared",
    "$PWD/{{.Task.Slot}}:/a",
    "$PWD-old:/a",
  ]) {
    t.match(submitted([mount]).sources?.[0], /^HERE/, mount);
  }
  t.strictSame(submitted(["$PWD/a:/a"], { PWD: "/usr" }).sources, ["/usr/a"]);
});

t.test("a directory that is used in place stays relative", async (t) => {
  const deployed = { running: [`${here}/data:/1`], inPlace: [`${here}/data`] };
  t.strictSame(submitted(["$PWD/data:/1"], deployed), submitted(["./data:/1"]));
});
