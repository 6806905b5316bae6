// Users who change Secrets and the pods that read them. A node may open only those of its pods.

import { keysNeededOn } from "../../src/features/secrets/index.ts";
import { templateOf } from "../../src/model/state/index.ts";
import { recordsOf } from "../../src/model/state/objects/stored-object.ts";
import { deleteObject, type ObjectArea, pick, putObject } from "./object-area.ts";
import { drawPodSpec, workloads } from "./pod-specs.ts";
import { namespace } from "./services.ts";

export const secretArea: ObjectArea = {
  draw(view) {
    const set = { kind: "Secret", name: pick(view, ["a", "b"]) } as const;
    if (view.random.next() < 0.2) {
      const spec = drawPodSpec(view, workloads[0], false);
      const variables = [{ name: set.name, source: { kind: "all", set } } as const];
      return [
        putObject(view, workloads[0], {
          spec: { ...spec, template: { ...spec.template, variables } },
        }),
      ];
    }
    const name = { ...set, namespace: pick(view, [namespace, namespace, "other"]) };
    const put = putObject(view, name, {
      record: { type: "values", keys: [], content: "", sealedKey: `${view.random.next()}` },
    });
    return [pick(view, [put, put, deleteObject(view, name)])];
  },
  *checkEntry({ after: state }) {
    for (const node of state.nodes.keys()) {
      const keys = keysNeededOn(state, node);
      const read = [...state.tasks.values()]
        .filter(
          ({ nodeId, desired, result }) => nodeId === node && desired === "running" && !result,
        )
        .map((task) => `Secret/${namespace}/${templateOf(state, task)?.variables?.[0]?.name}`);
      for (const [name, { record }] of recordsOf(state, "values"))
        if (keys.has(record.sealedKey ?? "") !== read.includes(name))
          yield `the access of ${node} to ${name} does not match its pods`;
    }
  },
};
