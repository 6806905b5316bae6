// Enforces RBAC around a route's handler: authorizes the request, then filters and redacts the
// response.

import { type Abortable, codeOf, messageOf, type TaskId } from "../../../lib/index.ts";
import type { Ownership } from "../../../model/state/admission/resource.ts";
import { type Grant, roles } from "../../../model/state/index.ts";
import type { AuditRecord } from "../../contract/observability/audit.ts";
import { ApiError, isProblemCode } from "../../contract/problem.ts";
import type { Facts } from "../../views/views-of-state.ts";
import type { AnyHandler, Asking } from "../handler.ts";
import { checkClusterWide, type EndpointAccess, rawEndpoints } from "./checks.ts";
import { checkEntry } from "./deployable.ts";
import { isOwnRecord } from "./filters.ts";
import { hideOtherNamespaces, redactError, redactResponse } from "./redaction.ts";
import { Refusal, Scope } from "./scope.ts";

/** Reads the owners of volumes from their labels in the container engines. */
export type DiscoverOwners = (options: Abortable) => Promise<readonly Ownership[]>;

/** Runs handlers on behalf of a non-admin token. A failed check throws `forbidden`. */
export class Guard {
  readonly #grant: Grant;
  readonly #facts: () => Facts;
  readonly #discover: DiscoverOwners | undefined;
  #discovered: readonly Ownership[] | undefined;

  /** One guard serves one request. */
  constructor(grant: Grant, facts: () => Facts, discover?: DiscoverOwners) {
    this.#discover = discover;
    this.#grant = grant;
    this.#facts = facts;
  }

  /** Runs before the request body is read. An endpoint that declares nothing is for admins. */
  checkAccess({ role, isClusterWide }: EndpointAccess = { role: "admin" }): void {
    const own = this.#grant.role;
    if (roles.indexOf(own) < roles.indexOf(role)) {
      const needed = roles.slice(roles.indexOf(role)).join(" or ");
      throw new Refusal(
        `This request requires the role ${needed}, but the token has the role ${own}.`,
      );
    }
    if (isClusterWide) checkClusterWide(undefined, this.#scope());
  }

  checkEntry(taskId: TaskId): void {
    this.checkAccess(rawEndpoints.console);
    checkEntry(this.#scope(), taskId);
  }

  async call<Request extends Asking>(handler: AnyHandler, request: Request): Promise<unknown> {
    try {
      const answer = await handler.handle(await this.#admitted(handler, request));
      return await this.#judged(request, (scope) => this.#shown(handler, answer, scope));
    } catch (error) {
      throw this.#told(error);
    }
  }

  async stream<Request extends Asking>(
    handler: AnyHandler,
    request: Request,
  ): Promise<AsyncIterable<unknown>> {
    try {
      const documents = handler.handle(
        await this.#admitted(handler, request),
      ) as AsyncIterable<unknown>;
      return this.#eachShown(handler, documents);
    } catch (error) {
      throw this.#told(error);
    }
  }

  async *#eachShown(
    handler: AnyHandler,
    documents: AsyncIterable<unknown>,
  ): AsyncIterable<unknown> {
    try {
      for await (const document of documents) yield this.#shown(handler, document, this.#scope());
    } catch (error) {
      throw this.#told(error);
    }
  }

  async #admitted<Request extends Asking>(handler: AnyHandler, request: Request): Promise<Request> {
    this.checkAccess(handler.permission);
    await this.#judged(request, (each) => handler.permission.authorize?.(request, each));
    const scope = this.#scope();
    const { namespaces } = this.#grant;
    const admitted = scope.seesValues ? request : { ...request, audience: "viewer" };
    if (namespaces === undefined) return admitted;
    const mayRead = (record: AuditRecord) => isOwnRecord(record, scope);
    return { ...admitted, within: namespaces, mayRead };
  }

  /**
   * Runs a check, and repeats it with the engines' volume labels if it granted access to data by
   * name alone. The labels are the only record of a Compose project, or of a project that was
   * removed before owners were recorded.
   */
  async #judged<Result>({ signal }: Abortable, judge: (scope: Scope) => Result): Promise<Result> {
    const scope = this.#scope();
    const result = judge(scope);
    if (!scope.hasPresumed || this.#discover === undefined || this.#discovered) return result;
    this.#discovered = await this.#discover({ signal });
    return judge(this.#scope());
  }

  #shown(handler: AnyHandler, answer: unknown, scope: Scope): unknown {
    const filtered = handler.permission.filter?.(answer, scope);
    const redacted = scope.seesValues ? filtered : redactResponse(handler, filtered, "viewer");
    return hideOtherNamespaces(scope, redacted);
  }

  #told(error: unknown): unknown {
    const code = codeOf(error);
    if (error instanceof Refusal || !isProblemCode(code)) return error;
    const problem =
      error instanceof ApiError ? error : new ApiError(code, messageOf(error), { cause: error });
    return redactError(this.#scope(), problem);
  }

  #scope(): Scope {
    return new Scope(this.#grant, this.#facts(), this.#discovered);
  }
}
