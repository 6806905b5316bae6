// Asks a route's authenticator about one request. Only a complete 2xx response admits it.

import type { AuthRequestWriter, OriginalRequest } from "../../middleware/auth-request.ts";
import {
  createFieldReader,
  createFieldRemover,
  createFieldSelector,
} from "../../middleware/field-lines.ts";
import type { ProxyContext } from "../context.ts";
import type { LocalResponse } from "../http1/local-response.ts";
import { authTimeoutMs } from "../limits.ts";
import { clientClosedStatus } from "../upstream/exchange.ts";
import type { LiveBackend } from "../upstream/find-endpoint.ts";
import { Subrequest, type SubrequestResult } from "./subrequest.ts";

const selectCookies = createFieldSelector(["set-cookie"]);
const readContentType = createFieldReader("content-type");
const removeBodyFields = createFieldRemover([
  "content-type",
  "content-length",
  "transfer-encoding",
  "trailer",
]);

export class ForwardAuthCheck {
  /** Once the request is admitted: header lines for the replica. */
  identityLines = "";
  /** Once the request is admitted: header lines for the client, such as a renewed session. */
  cookieLines = "";
  readonly #request: OriginalRequest;
  readonly #context: ProxyContext;
  #subrequest: Subrequest | undefined;
  #isCancelled = false;

  constructor(request: OriginalRequest, context: ProxyContext) {
    this.#request = request;
    this.#context = context;
  }

  /** Returns the response for the client, or undefined if the request is admitted. */
  async run(
    writer: AuthRequestWriter | undefined,
    backend: LiveBackend | undefined,
  ): Promise<LocalResponse | undefined> {
    if (this.#isCancelled) return { status: clientClosedStatus };
    if (writer === undefined || backend === undefined)
      return this.#fail(503, "Its URL names no service that the route may use.");
    const holdMs = backend.balancer.size > 0 ? 0 : backend.demand?.holdMs;
    if (holdMs === undefined) return this.#fail(503, "It has no available replica.");
    const { address, isTls } = this.#request;
    this.#subrequest = new Subrequest(writer.formatRequest(this.#request), {
      backend,
      origin: { address, isTls },
      context: this.#context,
      timeoutMs: holdMs + authTimeoutMs,
    });
    return this.#interpret(await this.#subrequest.result, writer);
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#subrequest?.cancel();
  }

  #interpret(result: SubrequestResult, writer: AuthRequestWriter): LocalResponse | undefined {
    if (result.kind === "cancelled") return { status: clientClosedStatus };
    if (result.kind === "failed") return this.#fail(result.status, result.cause);
    const { status, lines, body } = result;
    if (status >= 200 && status < 300) {
      this.identityLines = writer.selectIdentity(lines);
      this.cookieLines = selectCookies(lines);
      return undefined;
    }
    const deniedBy = "forward_auth";
    const location = status === 401 ? writer.signInLocation(this.#request) : undefined;
    if (location !== undefined)
      return { status: 302, fields: `Location: ${location}\r\n${selectCookies(lines)}`, deniedBy };
    const page = { type: readContentType(lines) ?? "text/plain", text: body };
    return { status, page, fields: removeBodyFields(lines), deniedBy };
  }

  /** The cause names services, so only the log gets it. */
  #fail(status: number, cause: string): LocalResponse {
    const { failures, nowMs } = this.#context;
    failures.record(`The authenticator of ${this.#request.host} failed. ${cause}`, nowMs());
    const message = "This route's authentication service is unavailable. Try again later.";
    return { status, message, deniedBy: "forward_auth" };
  }
}
