// The definition of one kind of object. The generic code in `api/` serves it.

import type { PodCaller } from "../../api/server/access.ts";
import type { CallerContext } from "../../api/server/handler.ts";
import type { ClusterFacts } from "../../api/views/service-views.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import type { Command, Grant } from "../../model/state/index.ts";
import type { ObjectRecord } from "../../model/state/objects/records.ts";
import type { ObjectName, StoredObject } from "../../model/state/objects/stored-object.ts";
import type { Findings } from "./findings.ts";
import type { NameRule } from "./names.ts";
import type { GroupVersionKind, KubeObject } from "./object.ts";

/** One snapshot of the cluster. Objects must not depend on `self`, or contain the current time. */
export type View = ClusterFacts & {
  /** The document as it was stored, with its metadata. It is cached: do not modify it. */
  decode<T extends KubeObject>(stored: StoredObject): T;
  /** Has the inputs evaluated again soon. Call it while one of them awaits a point in time. */
  recheck?(): void;
};

export type Caller = CallerContext & {
  readonly grant: Grant;
  /** The bearer token, for a voter to verify. Optional on the local socket. */
  readonly proof?: string | undefined;
  readonly pod?: PodCaller;
};

export type RequestContext = {
  readonly view: View;
  readonly caller: Caller;
  readonly findings: Findings;
  readonly isDryRun: boolean;
  readonly nowMs: number;
  /** Commits a command as the caller or, in a dry run, checks it. @throws StatusError */
  submit(command: Command): Promise<void>;
};

export type InspectContext = Pick<RequestContext, "view" | "findings">;

export type WriteContext<T> = RequestContext & {
  /** The object as a client would read it now. Absent on creation. */
  readonly previous: T | undefined;
  readonly stored: StoredObject | undefined;
  /** Encodes a document as the body of a stored object. */
  encode(document: KubeObject): string;
};

export type Compiled<T> = {
  readonly record?: ObjectRecord;
  readonly service?: ServiceSpec;
  /** The document to store, if the record or service holds a part of it. */
  readonly document?: T;
};

export type ObjectCommand = Extract<Command, { readonly kind: "put_object" | "delete_object" }>;

export type GuardContext = RequestContext & {
  encode(document: KubeObject): string;
  newUid(): string;
};

export type CleanUpScope = { readonly namespace: string; readonly isDeletion: boolean };

/** Keeps a write, a deletion or a refusal from exposing what an object restricts. */
type Guard<T> = {
  /** An error in `findings` refuses the command. */
  beforeCommit?(command: ObjectCommand, object: T, context: GuardContext): Promise<void>;
  afterRefusal?(object: T, context: GuardContext): Promise<void>;
  /** Removes what the other two have stored, once it is obsolete. */
  cleanUp?(scope: CleanUpScope, context: GuardContext): Promise<void>;
};

/** How clients' objects are stored. A write runs these steps in order, from `setDefaults`. */
export type StoredKind<T> = {
  /** Defaults to `dnsSubdomain`. */
  readonly nameRule?: NameRule;
  /** Whether `metadata.generation` counts the changes outside metadata. */
  readonly hasGeneration?: boolean;
  /** Whether a PUT needs the current resource version, and creates a missing object. */
  readonly isLock?: boolean;
  readonly guard?: Guard<T>;
  /** Fills in defaults, in place. They belong to the field manager of a create or update. */
  setDefaults?(object: T): void;
  /** Adds what no field manager owns, in place. Name, namespace and uid are set by now. */
  prepare?(object: T, context: WriteContext<T>): void;
  /** Refuses changes back to earlier values. Runs only if the client asks for that. */
  refuseStale?(object: T, context: WriteContext<T>): Promise<void>;
  /** Field types and `metadata` are already checked, but required fields may be missing. */
  validate?(object: T, context: WriteContext<T>): void;
  /** Runs for a valid object, unless nothing changed. It may report further findings. */
  compile?(object: T, context: WriteContext<T>): Compiled<T> | Promise<Compiled<T>>;
  /** Says who gains access by content that the state has only sealed. Only the client reads it. */
  describeAccess?(object: T, context: WriteContext<T>): readonly string[];
  /**
   * Repeats the checks that call `findings.alert`, on the presented object. The leader runs it
   * after each change of the object, and ignores its errors.
   */
  inspect?(object: T, context: InspectContext): void;
  /** Runs before a deletion. @throws StatusError to refuse it. */
  checkDelete?(object: T, context: RequestContext): void;
  /** Returns a command that replaces the usual deletion. */
  planDelete?(object: T, options: DeleteOptions, context: RequestContext): Command | undefined;
  /** Returns a copy with its status, and with the values that only its record or service has. */
  present?(document: T, stored: StoredObject, view: View): T;
  /** What `present` reads from the view. It runs again when one of these changes identity. */
  inputs?(stored: StoredObject, view: View): readonly unknown[];
  /** Returns a copy with the content that is kept outside the document. Never runs for viewers. */
  load?(object: T, stored: StoredObject, caller: Caller): Promise<T>;
};

/** Objects that are built together, and built again when an input changes identity. */
export type DerivedGroup<T> = {
  readonly key: string;
  readonly inputs: readonly unknown[];
  /** The log index of the last edit, for preconditions. List it in `inputs` too. */
  readonly version?: number;
  /** The objects need name, namespace, uid and creation time, but no resource version. */
  build(): readonly T[];
};

export type DeleteOptions = {
  readonly gracePeriodSeconds?: number;
  readonly propagationPolicy?: string;
  readonly orphanDependents?: boolean;
  readonly dryRun?: readonly string[];
  readonly preconditions?: { readonly uid?: string; readonly resourceVersion?: string };
};

/** Objects that are computed from the cluster. A stored object hides a derived one of its name. */
export type DerivedKind<T> = {
  /** Runs after every change of the cluster, so all real work belongs in `build`. */
  groups(view: View): Iterable<DerivedGroup<T>>;
  /** False spares a request for one object the groups of all others. */
  mayInclude?(view: View, object: ObjectName): boolean;
  /** Whether an update stores the object, as for the namespace `default`. */
  readonly isStoredOnUpdate?: boolean;
  /** Turns an edit into native commands. Without it, edits are forbidden. */
  update?(object: T, previous: T, context: RequestContext): Promise<void>;
  delete?(object: T, options: DeleteOptions, context: RequestContext): Promise<void>;
  /**
   * For objects that come from outside the view: follows their source until `signal` aborts.
   * Reads wait for its first call of `onChange`.
   */
  follow?(onChange: () => void, signal: AbortSignal): Promise<void>;
};

export type Column<T> = {
  readonly name: string;
  /** Shown only with `-o wide`. */
  readonly isWide?: boolean;
  cell(
    object: T,
    context: { readonly nowMs: number; readonly stored?: StoredObject | undefined },
  ): string | number;
};

/** A subresource that takes a document by POST, such as `pods/eviction`. It needs the role deploy. */
export type Action<T> = {
  readonly body: GroupVersionKind;
  run(object: T, body: KubeObject, context: RequestContext): Promise<void>;
};

export type Resource<T extends KubeObject = KubeObject> = GroupVersionKind & {
  readonly plural: string;
  readonly shortNames?: readonly string[];
  readonly isNamespaced: boolean;
  /** Whether `kubectl get all` lists it. */
  readonly isInAll?: boolean;
  /** Whether `spec.replicas` is served as the `scale` subresource. */
  readonly isScalable?: boolean;
  /** The lowest role that may read it. Defaults to viewer. */
  readonly readRole?: "deploy" | "admin";
  /** Why it cannot be written, for a kind without `stored`. Ends with the remedy. */
  readonly readOnlyReason?: string;
  /** All table columns, usually with `nameColumn` and `ageColumn`. Defaults to those two. */
  readonly columns?: readonly Column<T>[];
  /** Paths for field selectors, besides `metadata.name` and `metadata.namespace`. */
  readonly selectableFields?: readonly string[];
  /** The paths of those that are named otherwise. */
  readonly fieldPaths?: Readonly<Record<string, string>>;
  readonly stored?: StoredKind<T>;
  readonly derived?: DerivedKind<T>;
  readonly actions?: Readonly<Record<string, Action<T>>>;
  /**
   * Returns the copy that a non-admin may see, or undefined to hide the object. The object's own
   * annotations are masked for viewers in any case.
   */
  redact?(object: T, grant: Grant, view: View): T | undefined;
};
