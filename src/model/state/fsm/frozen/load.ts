// Loads the state machine of an earlier release from its generated file in this folder.

import {
  diffMaps,
  editMap,
  lineageOf,
  pickEntries,
  withEntry,
  withoutKey,
} from "../../../../lib/persistent-map.ts";
import type { Rules } from "../rules.ts";

/** All that the frozen files get from this release. A function that one of them calls must stay. */
const persistentMaps = { diffMaps, editMap, lineageOf, pickEntries, withEntry, withoutKey };

/** Release 0.6 has the rules of all versions up to its own. Each later release has one version. */
const oldestFrozenVersion = 10;

/** Weak, so that an upgraded node gets the memory back. A store holds the rules that it uses. */
const loaded = new Map<number, WeakRef<Rules>>();

/** Synchronous, because Raft applies entries synchronously. */
export function loadFrozenRules(clusterVersion: number): Rules {
  const version = Math.max(clusterVersion, oldestFrozenVersion);
  const rules = loaded.get(version)?.deref() ?? evaluate(`./cluster-version-${version}.cjs`);
  loaded.set(version, new WeakRef(rules));
  return rules;
}

function evaluate(file: string): Rules {
  // biome-ignore lint/style/noRestrictedGlobals: This loads a part of the program, as an import does.
  const require = process.getBuiltinModule("node:module").createRequire(import.meta.url);
  const create: (maps: typeof persistentMaps) => Rules = require(file);
  delete require.cache[require.resolve(file)];
  return create(persistentMaps);
}
