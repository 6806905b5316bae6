// Sequences of requests about one object. They do not depend on the answers.

import { patchTypes } from "../../../../src/features/kubernetes/patch/patch-types.ts";
import type { Document } from "../harness.ts";
import { edgeValues, listValues, type Path, samples, Variants, withValue } from "./variants.ts";

export type Step = {
  readonly method: string;
  /** What follows the path of the object or, in a POST, of its collection. */
  readonly suffix: string;
  readonly contentType?: string;
  readonly body?: Document;
  /** Sends the object as it was last returned, with this change, in which null removes a value. */
  readonly edit?: [Path, unknown];
};

export type Sequence = {
  readonly title: string;
  readonly object: Document;
  readonly steps: readonly Step[];
};

export type Answer = { readonly code: number; readonly body: Document };

export type Send = (
  method: string,
  path: string,
  body?: string,
  contentType?: string,
) => Promise<Answer>;

const managers = ["helm", "kubectl", "operator"];
const writesPerSequence = 10;
const read: Step = { method: "GET", suffix: "" };
const remove: Step = { method: "DELETE", suffix: "", body: { propagationPolicy: "Background" } };

/** The samples that share the first seeds. Later ones get further seeds, so that no sequence changes. */
const shared = { samples: 31, seeds: 500 };
const seedsPerLaterSample = 15;

export const seedCount: number =
  shared.seeds + (samples.length - shared.samples) * seedsPerLaterSample;

function sampleIndexOf(seed: number): number {
  if (seed > shared.seeds)
    return shared.samples + Math.floor((seed - shared.seeds - 1) / seedsPerLaterSample);
  // Every fourth is about the Deployment, which has most kinds of list.
  return seed % 4 === 0 ? 0 : (seed - Math.floor(seed / 4)) % shared.samples;
}

export function randomSequence(seed: number): Sequence {
  const sample = samples[sampleIndexOf(seed)];
  const labels = { ...sample.metadata?.labels, owner: "ada" };
  const object = { ...sample, metadata: { ...sample.metadata, name: `seed-${seed}`, labels } };
  const variants = new Variants(seed, object);
  const annotations = {
    "kubectl.kubernetes.io/last-applied-configuration": JSON.stringify(object),
  };
  const first = variants.pick<Step>([
    { method: "POST", suffix: "?fieldManager=helm", body: object },
    {
      method: "POST",
      suffix: "?fieldManager=kubectl-client-side-apply",
      body: { ...object, metadata: { annotations, ...object.metadata } },
    },
    { method: "PATCH", suffix: "?fieldManager=helm", contentType: patchTypes.apply, body: object },
  ]);
  const writes = Array.from({ length: writesPerSequence }, () => randomWrite(variants, object));
  return {
    title: `${object.kind}, seed ${seed}`,
    object,
    steps: [first, ...writes.flat(), read, remove],
  };
}

function randomWrite(variants: Variants, object: Document): Step[] {
  const {
    apiVersion,
    kind,
    metadata: { name },
  } = object;
  const validation = variants.pick(["Strict", "Warn", "Ignore"]);
  const suffix = `?fieldManager=${variants.pick(managers)}&fieldValidation=${validation}${variants.chance(0.05) ? "&dryRun=All" : ""}`;
  const patch = (contentType: string, body: Document): Step => ({
    method: "PATCH",
    suffix,
    contentType,
    body,
  });
  const apply = (body: Document): Step => ({
    ...patch(patchTypes.apply, { ...body, apiVersion, kind, metadata: { ...body.metadata, name } }),
    suffix: `${suffix}&force=${variants.chance(0.4)}`,
  });
  if (object.spec?.replicas && variants.chance(0.12)) {
    const spec = { replicas: variants.pick([-1, 0, 1, 3, 4]) };
    const body = { apiVersion: "autoscaling/v1", kind: "Scale", metadata: { name }, spec };
    const step = variants.pick([patch(patchTypes.merge, { spec }), { method: "PUT", body }]);
    return [{ ...step, suffix: `/scale${suffix}` }, read];
  }
  // Without its controller, the real server never finishes deleting a namespace.
  if (kind !== "Namespace" && variants.chance(0.04))
    return [remove, read, { method: "POST", suffix, body: variants.whole() }];
  const choices: (() => Step)[] = [
    () => apply(variants.whole()),
    () => apply(variants.whole()),
    () => apply(variants.part("apply")),
    () => apply(variants.part("apply")),
    () => patch(patchTypes.strategic, variants.part("strategic")),
    () => patch(patchTypes.strategic, variants.part("strategic")),
    () => patch(patchTypes.merge, variants.part("merge")),
    () => patch(patchTypes.json, variants.jsonPatch()),
    () => ({ method: variants.chance(0.2) ? "POST" : "PUT", suffix, body: variants.whole() }),
    () => ({ method: "PUT", suffix, edit: variants.edit() }),
  ];
  return [variants.pick(choices)()];
}

/** One dry run for each edge value of each field of each sample. */
export function edgeCases(): Sequence[] {
  return samples.flatMap((sample) => {
    const object = { ...sample, metadata: { ...sample.metadata, name: "edge" } };
    return listValues(object).flatMap(([path, original]) =>
      edgeValues(original).map((value) => ({
        title: `${object.kind}, ${path.join(".")} = ${JSON.stringify(value)}`,
        object,
        steps: [
          {
            method: "POST",
            suffix: "?fieldManager=test&dryRun=All",
            body: withValue(object, path, value),
          },
        ],
      })),
    );
  });
}

export async function createNamespaces(send: Send): Promise<void> {
  for (const name of new Set(samples.flatMap(({ metadata }) => metadata?.namespace ?? [])))
    await send("POST", "/api/v1/namespaces", JSON.stringify({ metadata: { name } }));
}

export async function play(
  { object, steps }: Sequence,
  path: string,
  send: Send,
): Promise<Answer[]> {
  const answers: Answer[] = [];
  let latest = object;
  for (const { method, suffix, contentType, body, edit } of steps) {
    const target = (method === "POST" ? path.replace(/\/[^/]+$/, "") : path) + suffix;
    const answer = await send(
      method,
      target,
      JSON.stringify(edit ? withValue(latest, edit[0], edit[1] ?? undefined) : body),
      contentType,
    );
    if (method === "DELETE") latest = object;
    else if (answer.body.kind === object.kind && !suffix.includes("dryRun")) latest = answer.body;
    answers.push(answer);
  }
  return answers;
}
