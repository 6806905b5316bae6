// Compares Skein's answers with those of the real server.

import { formatPaths } from "../../../../src/features/kubernetes/patch/field-set.ts";
import type { Document, KubeHarness } from "../harness.ts";
import { differences } from "./differences.ts";
import type { Answer, Send, Sequence } from "./sequences.ts";

export function sendTo(harness: KubeHarness): Send {
  return async (method, path, body, contentType = "application/json") => {
    const response = await harness.request(method, path, { body, contentType });
    return { code: response.status, body: response.body };
  };
}

/** Values that each server chooses. Only their presence is compared. */
const generated = /(uid|resourceVersion|Timestamp)$/;

/** An answer as values by path, without messages, so that it can be recorded. */
export type Summary = {
  readonly code: number;
  readonly causes: readonly string[];
  readonly values: Readonly<Record<string, unknown>>;
};

export function summarize({ code, body }: Answer): Summary {
  if (code >= 400) {
    const causes = (body.details?.causes ?? []).map(
      ({ reason, field }: Document) => `${reason} ${field}`,
    );
    return { code, causes, values: { reason: body.reason } };
  }
  const { status: _, metadata: { managedFields = [], ...metadata } = {}, ...content } = body;
  // Times are left out, and with them the order of the managers.
  const owned = managedFields.flatMap(
    ({ manager, operation, subresource = "", apiVersion, fieldsV1 }: Document) =>
      [...formatPaths(fieldsV1)].map((path) => [
        `${body.kind}${path} of ${manager}/${operation}/${subresource}`,
        apiVersion,
      ]),
  );
  return {
    code,
    causes: [],
    values: Object.fromEntries([...flatten({ ...content, metadata }, body.kind), ...owned]),
  };
}

function flatten(value: Document, path: string): [string, unknown][] {
  if (typeof value !== "object") {
    const isAllocated =
      (/clusterIP/.test(path) && /^\d/.test(value)) ||
      (/[nN]odePort$/.test(path) && value >= 30_000);
    return [[path, generated.test(path) || isAllocated ? "generated" : value]];
  }
  if (value === null) return [[path, null]];
  return [
    [path, "{}"],
    ...Object.entries(value).flatMap(([key, child]) => flatten(child, `${path}.${key}`)),
  ];
}

export type Comparison = {
  /** How many answers agreed. */
  readonly agreed: number;
  readonly problem?: string;
};

/** Stops at the first difference. After a deliberate one it goes on, unless the objects now differ. */
export function compare(
  { title, object, steps }: Sequence,
  expected: readonly Summary[],
  answers: readonly Answer[],
): Comparison {
  let agreed = 0;
  for (const [i, step] of steps.entries()) {
    const [real, answer] = [expected[i], answers[i]];
    if (!real || !answer) throw new Error(`${title} lacks answer ${i}`);
    const skein = summarize(answer);
    const found = listDifferences(real, skein);
    if (found.length === 0) agreed++;
    else if (
      !differences.some(({ excuses }) => excuses?.({ kind: object.kind, step, real, skein, found }))
    )
      return {
        agreed,
        problem: [
          `${title}, step ${i}`,
          found.slice(0, 12).join("; "),
          answer.body.message,
          JSON.stringify(step),
        ].join("\n"),
      };
    else if (step.method !== "DELETE" && (real.code < 400 || skein.code < 400)) break;
  }
  return { agreed };
}

function listDifferences(real: Summary, skein: Summary): string[] {
  const isExplained =
    skein.causes.every((cause) => real.causes.includes(cause)) &&
    (skein.causes.length > 0 || real.causes.length === 0);
  const hasAllConflicts = real.code !== 409 || real.causes.length === skein.causes.length;
  if (real.code !== skein.code || !isExplained || !hasAllConflicts)
    return [`${skein.code} [${skein.causes}] instead of ${real.code} [${real.causes}]`];
  return Object.keys({ ...real.values, ...skein.values })
    .filter((path) => real.values[path] !== skein.values[path])
    .filter(
      (path) =>
        !differences.some(({ masks }) => masks?.(path, real.values[path], skein.values[path])),
    )
    .map(
      (path) =>
        `${path}: ${JSON.stringify(skein.values[path])} instead of ${JSON.stringify(real.values[path])}`,
    );
}
