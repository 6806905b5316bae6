import t, { type Test } from "tap";
import { loadManifestFiles, type ManifestFlags } from "../../../src/cli/project/manifest-files.ts";

const compose = "services: {web: {image: a, ports: ['$COMPOSE_WEB_PORT:80']}}";

function openProject(t: Test, dotEnv = "A=root\nB=root") {
  const workingDirectory = t.testdir({
    "compose.yaml": compose,
    ".env": dotEnv,
    "one.env": "A=one\nC=one",
    "two.env": "A=two",
    sub: { "compose.yaml": compose, ".env": "A=sub\nC=sub" },
  });
  return async (environment: Readonly<Record<string, string>>, flags: ManifestFlags = {}) => {
    const notes: string[] = [];
    const note = (text: string) => void notes.push(text);
    const signal = new AbortController().signal;
    const context = { workingDirectory, environment, namespace: undefined, note, signal };
    const loaded = await loadManifestFiles(context, flags);
    const values = ["A", "B", "C"].map((name) => loaded.environment[name] ?? "unset");
    return { values: values.join(" "), notes };
  };
}

t.test("variables come from the same files as in Compose", async (t) => {
  const load = openProject(t);
  const cases: readonly (readonly [Record<string, string>, ManifestFlags, string])[] = [
    [{}, {}, "root root unset"],
    [{ A: "shell" }, {}, "shell root unset"],
    [{ COMPOSE_ENV_FILES: "one.env, two.env" }, {}, "two unset one"],
    [{ COMPOSE_ENV_FILES: "one.env" }, { envFile: ["two.env"] }, "two unset unset"],
    [{ COMPOSE_ENV_FILES: "" }, {}, "root root unset"],
    [{ COMPOSE_DISABLE_ENV_FILE: "true" }, {}, "unset unset unset"],
    [{ COMPOSE_DISABLE_ENV_FILE: "1" }, { envFile: ["two.env"] }, "two unset unset"],
    [{}, { file: ["sub/compose.yaml"] }, "sub unset sub"],
    [{ COMPOSE_FILE: "sub/compose.yaml" }, {}, "root root sub"],
    [{ COMPOSE_FILE: "sub/compose.yaml", COMPOSE_ENV_FILES: "two.env" }, {}, "two unset unset"],
  ];
  for (const [environment, flags, values] of cases) {
    const name = JSON.stringify({ ...environment, ...flags });
    t.strictSame(await load(environment, flags), { values, notes: [] }, name);
  }
  await t.rejects(load({ COMPOSE_ENV_FILES: "none.env" }), { code: "usage", message: /none\.env/ });
});

t.test("a COMPOSE_ variable that has no effect is reported, also from .env", async (t) => {
  const load = openProject(t, "COMPOSE_ENV_FILES=one.env\nCOMPOSE_PARALLEL_LIMIT=1");
  const { values, notes } = await load({
    COMPOSE_PROFILE: "debug",
    COMPOSE_REMOVE_ORPHANS: "yes",
    COMPOSE_WEB_PORT: "80",
    COMPOSE_MENU: "",
  });
  t.equal(values, "unset unset unset");
  t.strictSame(notes, [
    "notice: COMPOSE_ENV_FILES has no effect in an env file, as in Compose; set it in the environment\n",
    "notice: COMPOSE_PARALLEL_LIMIT has no effect: each node limits its own pulls and starts\n",
    "notice: COMPOSE_PROFILE is not a known setting, so it is only an ordinary variable; did you mean COMPOSE_PROFILES?\n",
    "notice: COMPOSE_REMOVE_ORPHANS is neither true nor false, so it counts as false\n",
  ]);
});
