// Each reader that expands its input, with an input whose expanded size grows with `count`.
// As a program, it prints the outcomes of each as a line of JSON.

import { readDotEnvFiles } from "../../../src/compose/load/dot-env.ts";
import { parseBoundedYaml } from "../../../src/compose/load/yaml-limits.ts";
import { parseSettingsFile } from "../../../src/compose/traefik/traefik-settings.ts";
import { readObjects } from "../../../src/features/kubernetes/client/manifests.ts";
import { applyJsonPatch } from "../../../src/features/kubernetes/patch/json-patch.ts";
import { parseYaml } from "../../../src/features/kubernetes/schema/yaml.ts";
import { Environment } from "../../../src/features/pod-inputs/environment.ts";
import { messageOf } from "../../../src/lib/index.ts";
import { admit } from "../../../src/model/state/admission/admit.ts";
import { Tenant } from "../../../src/model/state/admission/tenant.ts";
import { maxClusterVersion } from "../../../src/model/state/fsm/cluster-version.ts";
import { clusterOf, serviceSpec, template } from "../../builders.ts";
import { parseValid } from "../../compose/parse.ts";

type Reader = {
  /** The largest count that is accepted. */
  readonly fits: number;
  /** A count that would exhaust memory or time without the limit. The default is 5,000. */
  readonly huge?: number;
  readonly refusal: RegExp;
  read(count: number): unknown;
};

/** 16 MiB hold 33 of these, and 4 MiB hold 8. */
const long = "x".repeat(500_000);
const tooLarge = /^[\w.]+:\d+:\d+: the project exceeds 16 MiB .*; simplify the manifest/;

function repeat(count: number, item: (index: number) => string, separator = ", "): string {
  return Array.from({ length: count }, (_, index) => item(index)).join(separator);
}

const service = (keys: string) => `services: {a: {image: a, ${keys}}}`;
const variables = (count: number, value: string) =>
  `environment: {${repeat(count, (i) => `K${i}: ${value}`)}}`;
const services = (count: number, keys: string) =>
  repeat(count, (i) => `s${i}: {image: a, ${keys}}`);
const withVariable = { environment: { LONG: long } };

/** Its text counts twice: where it is read, and in the compiled service. */
function project(read: Reader["read"], options: Partial<Reader> = {}): Reader {
  return { fits: 16, refusal: tooLarge, read, ...options };
}

export const readers: Readonly<Record<string, Reader>> = {
  "Compose aliases": project((count) =>
    parseValid(`x-a: &a ${long}\n${service(variables(count, "*a"))}`),
  ),
  "Compose merges of a long key": project((count) =>
    parseValid(`x-a: &a {? ${long} : b}\n${service(`x-b: [${repeat(count, () => "{<<: *a}")}]`)}`),
  ),
  "Compose interpolation": project((count) =>
    parseValid(service(variables(count, "$LONG")), withVariable),
  ),
  "Compose inherited variables": project(
    (count) => parseValid(`services: {${services(count, "environment: [LONG]")}}`, withVariable),
    { fits: 33, huge: 1_000 },
  ),
  "Compose build arguments": project(
    (count) => parseValid(`services: {${services(count, "build: {args: [LONG]}")}}`, withVariable),
    { fits: 33, huge: 1_000 },
  ),
  "Compose extends": project((count) =>
    parseValid(
      `services: {a: {image: a, ${variables(1, long)}}, ${services(count, "extends: a")}}`,
    ),
  ),
  "Compose include": project((count) =>
    parseValid(`include: [${repeat(count, (i) => `f${i}`)}]`, {
      readFile: (name) => `services: {${name}: {image: a, ${variables(1, long)}}}`,
    }),
  ),
  "Compose include of many values": project(
    (count) =>
      parseValid(`include: [${repeat(count, (i) => `f${i}`)}]\n${service("")}`, {
        readFile: () => `x-a: [${"1,".repeat(90_000)}]`,
      }),
    { fits: 3, refusal: /exceeds 300000 values/ },
  ),
  "Compose volumes_from": project(
    (count) =>
      parseValid(
        `volumes: {v: {driver_opts: {type: tmpfs, device: tmpfs, o: ${long}}}}\nservices: {a: {image: a, volumes: ["v:/v"]}, ${services(count, "volumes_from: [a]")}}`,
      ),
    { fits: 32, huge: 999 },
  ),
  "Compose templates": project(
    (count) =>
      parseValid(
        service(`deploy: {labels: {a: ${long}}}, ${variables(count, '"{{.Service.Labels.a}}"')}`),
      ),
    { fits: 33, refusal: /templates exceeds 100000 steps or 16 MiB/ },
  ),
  "an env file of many services": project(
    (count) =>
      parseValid(`services: {${services(count, "env_file: a.env")}}`, {
        readFile: () => `A=${long}`,
      }),
    { huge: 1_000 },
  ),
  "references in an env file": project(
    (count) =>
      parseValid(service("env_file: a.env"), {
        readFile: () => `A=${long}\n${repeat(count, (i) => `K${i}=$A`, "\n")}`,
      }),
    { fits: 15 },
  ),
  "references in .env": {
    fits: 33,
    refusal: /exceeds 16 MiB/,
    read(count) {
      const text = `A=${long}\n${repeat(count, (i) => `K${i}=$A`, "\n")}`;
      const result = readDotEnvFiles([{ name: ".env", text }], {});
      if (result.kind === "invalid") throw new Error(result.problems[0]?.message);
    },
  },
  "templates in a deploy token's request": {
    fits: 33,
    refusal: /templates of this request exceeds/,
    read(count) {
      const entries = Array.from({ length: count }, (_, i) => [`K${i}`, "{{.Service.Labels.a}}"]);
      const spec = serviceSpec({
        labels: { a: long },
        template: template({ environment: Object.fromEntries(entries) }),
      });
      const tenant = new Tenant(
        { role: "deploy" },
        { ...clusterOf("n1"), rules: maxClusterVersion },
      );
      const denial = admit(tenant, { kind: "put_services", specs: [spec], nowMs: 0 });
      if (denial) throw new Error(denial.message);
    },
  },
  "Kubernetes aliases": {
    fits: 7,
    refusal: /more than .* characters/,
    read: (count) => parseYaml(`a: &a ${long}\nb: [${repeat(count, () => "*a")}]`),
  },
  "Kubernetes documents in many files": {
    fits: 8,
    refusal: /^f8:1: the manifests exceed 32 MiB/,
    read(count) {
      const text = `apiVersion: v1\nkind: Pod\nmetadata: {name: a}\na: &a ${"x".repeat(10_000)}\nb: [${repeat(399, () => "*a")}]`;
      readObjects(
        Array.from({ length: count }, (_, i) => ({ name: `f${i}`, text })),
        () => undefined,
      );
    },
  },
  "tokens of a YAML request": {
    fits: 100_000,
    huge: 3_000_000,
    refusal: /send it as JSON/,
    read: (count) => parseYaml("\n".repeat(count)),
  },
  "JSON patch copies": {
    fits: 7,
    refusal: /more than .* characters/,
    read: (count) =>
      applyJsonPatch(
        { a: long },
        Array.from({ length: count }, (_, i) => ({ op: "copy", from: "/a", path: `/b${i}` })),
      ),
  },
  "$(VAR) in one argument": {
    fits: 13,
    huge: 500_000,
    refusal: /An argument is too large/,
    read: (count) => new Environment([["A", "x".repeat(10_000)]]).expand("$(A)".repeat(count)),
  },
  "$(VAR) in all arguments": {
    fits: 20,
    refusal: /The environment is too large/,
    read(count) {
      const environment = new Environment([["A", "x".repeat(100_000)]]);
      repeat(count, () => environment.expand("$(A)"));
    },
  },
  "aliases in a chart index": {
    fits: 7,
    huge: 1_000,
    refusal: /exceeds 4 MiB/,
    read: (count) =>
      parseBoundedYaml(`a: &a ${long}\nb: [${repeat(count, () => "*a")}]`, { schema: "failsafe" }),
  },
  "section names in Traefik's files": {
    fits: 7,
    refusal: /not understood/,
    read(count) {
      const text = `? ${long}\n: {${repeat(count, (i) => `k${i}: 1`)}}`;
      if (!parseSettingsFile("traefik.yml", text)) throw new Error("not understood");
    },
  },
};

function attempt(reader: Reader, count: number): string {
  try {
    reader.read(count);
    return "accepted";
  } catch (error) {
    return messageOf(error).slice(0, 300);
  }
}

if (import.meta.main) {
  for (const [name, reader] of Object.entries(readers)) {
    const { fits, huge = 5_000 } = reader;
    const outcomes = {
      name,
      below: attempt(reader, fits),
      above: attempt(reader, fits + 1),
      farAbove: attempt(reader, huge),
    };
    process.stdout.write(`${JSON.stringify(outcomes)}\n`);
  }
}
