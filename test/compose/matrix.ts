import { readFileSync } from "node:fs";
import {
  isAlias,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  parseDocument,
  type YAMLMap,
} from "yaml";

/** Checks a file's keys against the published reference page, independently of the parser. */

const referencePage = new URL("../../docs/reference/manifest.md", import.meta.url);

/** The heading for each path in a manifest. `*` is any name, and `[]` a list item. */
const chapters: Readonly<Record<string, string>> = {
  "": "Top level",
  "include[]": "Entries of `include`",
  "services.*": "Services: `services.NAME`",
  "services.*.extends": "`extends`",
  "services.*.env_file[]": "Entries of `env_file`",
  "services.*.depends_on.*": "Entries of `depends_on`",
  "services.*.ports[]": "Entries of `ports`",
  "services.*.volumes[]": "Entries of `volumes` of a service",
  "services.*.volumes[].bind": "`bind` of a mount",
  "services.*.volumes[].volume": "`volume` of a mount",
  "services.*.volumes[].tmpfs": "`tmpfs` of a mount",
  "services.*.devices[]": "Entries of `devices`",
  "services.*.ulimits.*": "Entries of `ulimits`",
  "services.*.logging": "`logging`",
  "services.*.blkio_config": "`blkio_config`",
  "services.*.x-ingress[]": "Entries of `x-ingress`",
  "services.*.healthcheck": "`healthcheck`",
  "services.*.x-healthcheck": "`x-healthcheck`",
  "services.*.deploy": "`deploy`",
  "services.*.deploy.update_config": "`deploy.update_config`",
  "services.*.deploy.rollback_config": "`deploy.rollback_config`",
  "services.*.deploy.restart_policy": "`deploy.restart_policy`",
  "services.*.deploy.resources": "`deploy.resources`",
  "services.*.deploy.resources.limits": "`deploy.resources.limits`",
  "services.*.deploy.resources.reservations": "`deploy.resources.reservations`",
  "services.*.deploy.placement": "`deploy.placement`",
  "services.*.networks.*": "Entries of `networks` of a service",
  "services.*.x-network": "`x-network`",
  "networks.*": "Networks: `networks.NAME`",
  "volumes.*": "Volumes: `volumes.NAME`",
  "services.*.configs[]": "Entries of `configs` and `secrets` of a service",
  "services.*.secrets[]": "Entries of `configs` and `secrets` of a service",
  "configs.*": "Configs: `configs.NAME`",
  "secrets.*": "Secrets: `secrets.NAME`",
};

type Verdict = "used" | "ignored" | "refused";

type KeyStatus = { readonly verdict: Verdict; readonly accepted?: readonly string[] };

function readChapters(): ReadonlyMap<string, ReadonlyMap<string, KeyStatus>> {
  const found = new Map<string, ReadonlyMap<string, KeyStatus>>();
  for (const chapter of readFileSync(referencePage, "utf8").split(/^## /m).slice(1)) {
    const keys = new Map<string, KeyStatus>();
    let list: Verdict = "used";
    for (const line of chapter.split("\n")) {
      if (line.startsWith("Accepted without effect")) list = "ignored";
      if (line.startsWith("Not supported yet")) list = "refused";
      // A table row or list item begins with one or more keys.
      const names = /^[|-] `(.+?)`(?: \||: )/.exec(line)?.[1]?.split("`, `") ?? [];
      const accepted = / Accepted: (.*)\.$/.exec(line)?.[1]?.replaceAll("`", "").split(", ") ?? [];
      for (const name of names) keys.set(name, { verdict: list, accepted });
    }
    found.set(chapter.slice(0, chapter.indexOf("\n")), keys);
  }
  return found;
}

const published = readChapters();

export type RefusedKey = { readonly key: string; readonly position: string };

/** Lists the keys that the reference rejects or does not know, with `LINE:COLUMN`. */
export function refusedByMatrix(text: string): readonly RefusedKey[] {
  const lines = new LineCounter();
  const document = parseDocument(text, {
    lineCounter: lines,
    uniqueKeys: false,
    logLevel: "error",
  });
  const refused = new Map<string, RefusedKey>();
  const visit = (given: unknown, path: string): void => {
    const node = isAlias(given) ? given.resolve(document) : given;
    // An anchor may contain its own alias.
    if (path.length > 200) return;
    const keys = published.get(chapters[path] ?? "");
    if (isSeq(node)) for (const item of node.items) visit(item, `${path}[]`);
    if (!isMap(node)) return;
    const isInactive = path === "services.*" && node.has("profiles");
    for (const { key, value } of listPairs(node)) {
      const name = String(key.value ?? "");
      const isOpen = keys === undefined;
      const status = keys?.get(name);
      const isAccepted = isScalar(value) && status?.accepted?.includes(String(value.value));
      const unknown = name.startsWith("x-") ? "used" : "refused";
      const verdict = isAccepted ? "ignored" : (status?.verdict ?? unknown);
      if (!isOpen && verdict === "refused" && !isInactive) {
        const { line, col } = lines.linePos(key.range?.[0] ?? 0);
        refused.set(`${line}:${col}`, { key: name, position: `${line}:${col}` });
      }
      if (isOpen || verdict !== "refused") visit(value, childPath(path, name, isOpen));
    }
  };
  const seen = new Set<Node>();
  const listPairs = (
    map: YAMLMap,
  ): {
    readonly key: { readonly value: unknown; readonly range?: readonly number[] | null };
    readonly value: unknown;
  }[] => {
    if (seen.has(map)) return [];
    seen.add(map);
    const own: ReturnType<typeof listPairs> = [];
    const names = new Set<unknown>();
    const merged: unknown[] = [];
    for (const { key, value } of map.items) {
      if (!isScalar(key)) continue;
      if (key.value === "<<") merged.push(value);
      else {
        names.add(key.value);
        own.push({ key, value });
      }
    }
    for (const each of merged.flatMap((value) => (isSeq(value) ? value.items : [value]))) {
      const node = isAlias(each) ? each.resolve(document) : each;
      if (isMap(node)) own.push(...listPairs(node).filter(({ key }) => !names.has(key.value)));
    }
    seen.delete(map);
    return own;
  };
  visit(document.contents, "");
  return [...refused.values()];
}

const namedMapPaths = [
  "services",
  "volumes",
  "configs",
  "secrets",
  "services.*.ulimits",
  "services.*.depends_on",
  "networks",
  "services.*.networks",
];

function childPath(path: string, name: string, isOpen: boolean): string {
  if (isOpen && namedMapPaths.includes(path)) return `${path}.*`;
  return path === "" ? name : `${path}.${name}`;
}
