// Finds the settings of stored objects that will not work, and their route classes. Checking each
// write is not enough: objects also come from earlier releases, backups and rollbacks.

import { rejectionError } from "../../../api/contract/problem.ts";
import { type Abortable, messageOf } from "../../../lib/index.ts";
import { diffMaps } from "../../../lib/persistent-map.ts";
import type { CommandOf } from "../../../model/state/apply-result.ts";
import {
  describeObject,
  findObject,
  noObjects,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import { canHaveClasses, withClassNames } from "../../../model/state/routes/route-classes.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import type { Backend } from "../backend.ts";
import { Findings } from "../findings.ts";
import type { KubeObject } from "../object.ts";
import { presentStored } from "../projection/kind-cache.ts";
import type { Resource, View } from "../resource.ts";
import { checkStrayRestrictions } from "../routes/annotations.ts";
import { readClasses } from "../routes/read-classes.ts";
import { checkSupport } from "./check-support.ts";

type Inspection = CommandOf<"record_inspections">["inspections"][number];

const objectsPerTurn = 50;
const maxProblems = 5;
const maxProblemLength = 400;

export class Inspector {
  readonly #backend: Backend;
  readonly #resources: readonly Resource[];
  #inspected = noObjects;

  constructor(backend: Backend, resources: readonly Resource[]) {
    this.#backend = backend;
    this.#resources = resources;
  }

  /** Inspects the objects that changed since the last successful call, and commits what differs. */
  async inspectChanges(options: Abortable): Promise<void> {
    const { state, submit, clock } = this.#backend;
    const { objects = noObjects } = state.get();
    const changed = diffMaps(this.#inspected, objects).flatMap(({ after }) => after ?? []);
    for (let start = 0; start < changed.length; start += objectsPerTurn) {
      if (start > 0) await clock.sleep(1, options);
      const view = this.#backend.view();
      const inspections = changed
        .slice(start, start + objectsPerTurn)
        .flatMap((name) => findObject(view.state, name) ?? [])
        .flatMap((stored) => this.#tryInspect(stored, view) ?? []);
      if (inspections.length === 0) continue;
      const outcome = await submit({ kind: "record_inspections", inspections }, options);
      if (outcome.kind === "rejected") throw rejectionError(outcome);
    }
    this.#inspected = objects;
  }

  /** One unreadable object must not hide the problems of the others. */
  #tryInspect(stored: StoredObject, view: View): Inspection | undefined {
    const resource = this.#resources.find(({ kind }) => kind === stored.kind);
    try {
      return resource && inspect(resource, stored, view);
    } catch (error) {
      const fields = { object: describeObject(stored), error: messageOf(error) };
      this.#backend.logger.error(fields, "cannot inspect an object");
      return undefined;
    }
  }
}

/** Returns undefined if the stored object has the result already. */
function inspect(resource: Resource, stored: StoredObject, view: View): Inspection | undefined {
  const findings = new Findings();
  const document = presentStored(resource, stored, view);
  checkSupport(resource, document, findings, document);
  checkStrayRestrictions(findings, document, document);
  resource.stored?.inspect?.(document, { view, findings });
  const problems = [...findings.problems]
    .slice(0, maxProblems)
    .map((problem) => problem.slice(0, maxProblemLength).toWellFormed());
  const classes = findChangedClasses(stored, document);
  if (!classes && sameValue(problems, stored.problems ?? [])) return undefined;
  const { kind, namespace, name, version } = stored;
  return {
    object: { kind, namespace, name },
    basedOn: version,
    problems,
    ...(classes && { classes }),
  };
}

function findChangedClasses({ record }: StoredObject, document: KubeObject): string[] | undefined {
  if (!canHaveClasses(record)) return undefined;
  const names = readClasses(document).map(({ name }) => name);
  return sameValue(withClassNames(record, names), record) ? undefined : names;
}
