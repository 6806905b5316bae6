import { restoreStorageRecords } from "../../../src/automation/cluster-backup/storage-backup.ts";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import {
  ClusterStore,
  type CommandLog,
  encodeCommand,
  noObservations,
} from "../../../src/model/state/index.ts";
import { createSubmit } from "../../../src/node/consensus/submit.ts";
import { clusterNode } from "../../builders.ts";

/** The real `submit` and store of one node at a cluster version. Its log commits at once. */
export function startSingleStore(rules: number) {
  const store = new ClusterStore();
  const entries: { index: number; term: number; data: Uint8Array }[] = [];
  const append = (data: Uint8Array) => {
    const entry = { index: entries.length + 1, term: 1, data };
    entries.push(entry);
    store.apply(entry);
    return entry.index;
  };
  append(encodeCommand({ kind: "bootstrap", clusterId: "c", node: clusterNode("n1"), rules }));
  const submit = createSubmit({
    self: nodeId("n1"),
    store,
    log: { propose: async (data: Uint8Array) => append(data) } as unknown as CommandLog,
    observations: new Cell(noObservations),
    now: () => 0,
    tokenNow: () => 0,
  });
  const signal: AbortSignal = new AbortController().signal;
  const deps = { state: store.state, submit, clock: systemClock };
  const restoreStorage = (body: object) =>
    restoreStorageRecords({ body, author: "local", signal } as never, deps);
  return { store, entries, deps, signal, submit, restoreStorage };
}
