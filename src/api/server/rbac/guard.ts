import { codeOf, messageOf, type TaskId } from "../../../lib/index.ts";
import { type Grant, roles } from "../../../model/state/index.ts";
import type { IntentView } from "../../contract/cluster/offline-queue.ts";
import type { RouteRequest } from "../../contract/contract.ts";
import type { AuditRecord } from "../../contract/observability/audit.ts";
import { ApiError, isProblemCode } from "../../contract/problem.ts";
import type { RouteName } from "../../contract/routes.ts";
import type { Facts } from "../../views/views-of-state.ts";
import { checkEntry } from "./deployable.ts";
import { type Around, type DoorName, doors, permissions } from "./permissions.ts";
import { Refusal, Scope } from "./scope.ts";
import { sentenceFor, withSentencesFor } from "./sentences.ts";
import { isOwnRecord } from "./shown.ts";

/** What requests are judged by. */
export type Surroundings = {
  readonly facts: () => Facts;
  readonly intents: () => readonly IntentView[];
};

type Asked = Pick<RouteRequest<RouteName>, "author" | "within">;

/** The table ties each name to its own types, which a look-up by any name cannot see. */
type AnyPermission = {
  readonly role: Grant["role"];
  readonly admits?: (request: unknown, scope: Around) => void;
  readonly shows?: (answer: unknown, scope: Scope) => unknown;
};

/** Stands between the handlers and a token that is not an admin's. What refuses throws `forbidden`. */
export class Guard {
  readonly #grant: Grant;
  readonly #surroundings: Surroundings;

  constructor(grant: Grant, surroundings: Surroundings) {
    this.#grant = grant;
    this.#surroundings = surroundings;
  }

  /** Before anything of a request is read. Undefined: a way in that nobody has thought about. */
  checkWay(way: RouteName | DoorName | undefined): void {
    const isDoor = way !== undefined && Object.hasOwn(doors, way);
    const ways: Readonly<Record<string, unknown>> = isDoor ? doors : permissions;
    const { role = "admin", admits } = (ways[way ?? ""] ?? {}) as Partial<AnyPermission>;
    const own = this.#grant.role;
    if (roles.indexOf(own) < roles.indexOf(role)) {
      const needed = roles.slice(roles.indexOf(role)).join(" or ");
      throw new Refusal(`That takes a token of the role ${needed}; this one's is ${own}.`);
    }
    if (isDoor) admits?.(undefined, this.#scope());
  }

  checkEntry(taskId: TaskId): void {
    this.checkWay("console");
    checkEntry(this.#scope(), taskId);
  }

  async call<Request extends Asked>(
    name: RouteName,
    request: Request,
    handler: (request: Request) => unknown,
  ): Promise<unknown> {
    try {
      return this.#shown(name, await handler(this.#admitted(name, request)));
    } catch (error) {
      throw this.#told(error);
    }
  }

  stream<Request extends Asked>(
    name: RouteName,
    request: Request,
    handler: (request: Request) => unknown,
  ): AsyncIterable<unknown> {
    try {
      const documents = handler(this.#admitted(name, request)) as AsyncIterable<unknown>;
      return this.#eachShown(name, documents);
    } catch (error) {
      throw this.#told(error);
    }
  }

  async *#eachShown(name: RouteName, documents: AsyncIterable<unknown>): AsyncIterable<unknown> {
    try {
      for await (const document of documents) yield this.#shown(name, document);
    } catch (error) {
      throw this.#told(error);
    }
  }

  #admitted<Request extends Asked>(name: RouteName, request: Request): Request {
    this.checkWay(name);
    const scope = this.#scope();
    (permissions[name] as AnyPermission).admits?.(request, scope);
    const { namespaces } = this.#grant;
    if (namespaces === undefined) return request;
    const mayRead = (record: AuditRecord) => isOwnRecord(record, scope);
    return { ...request, within: namespaces, mayRead };
  }

  #shown(name: RouteName, answer: unknown): unknown {
    const scope = this.#scope();
    return withSentencesFor(scope, (permissions[name] as AnyPermission).shows?.(answer, scope));
  }

  /** That a port is taken is told, and not by whom. */
  #told(error: unknown): unknown {
    const code = codeOf(error);
    if (error instanceof Refusal || !isProblemCode(code)) return error;
    return new ApiError(code, sentenceFor(this.#scope(), messageOf(error)), { cause: error });
  }

  #scope(): Around {
    const { facts, intents } = this.#surroundings;
    return Object.assign(new Scope(this.#grant, facts()), { intents });
  }
}
