import { Ajv2020 } from "ajv/dist/2020.js";
import type { Exchange } from "./logging-relay.ts";

type Content = Readonly<Record<string, { readonly schema?: object }>>;
type Response = { readonly $ref?: string; readonly content?: Content };
type Parameter = { readonly name: string; readonly in: string; readonly required?: true };

type Operation = {
  readonly operationId: string;
  readonly parameters?: readonly (Parameter & { readonly schema: object })[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Record<string, Response>>;
};

export type OpenApi = {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly responses: Readonly<Record<string, Response>> };
};

/**
 * Validates requests and responses against an OpenAPI document, independently of the product's
 * schemas.
 */
export class OpenApiValidator {
  readonly #document: OpenApi;
  readonly #ajv: Ajv2020;
  readonly #compiled = new Map<string, ReturnType<Ajv2020["compile"]>>();

  constructor(document: OpenApi) {
    this.#document = document;
    this.#ajv = new Ajv2020({ strict: false, validateFormats: false, inlineRefs: false });
    this.#ajv.addSchema({ components: document.components }, "api");
  }

  /** A literal path takes precedence over one with parameters. */
  findOperation({ method, url }: Exchange): Operation | undefined {
    return Object.entries(this.#document.paths)
      .filter(([path]) => new RegExp(`^${path.replace(/\{\w+\}/g, "[^/]+")}$`).test(url.pathname))
      .sort(([a], [b]) => Number(a.includes("{")) - Number(b.includes("{")))
      .flatMap(([, operations]) => operations[method.toLowerCase()] ?? [])[0];
  }

  /** Lists every way in which an exchange violates the document. */
  validate(exchange: Exchange): readonly string[] {
    const operation = this.findOperation(exchange);
    const problems =
      operation === undefined
        ? ["is not documented"]
        : [...this.#checkRequest(operation, exchange), ...this.#checkResponse(operation, exchange)];
    return problems.map((problem) => `${exchange.method} ${exchange.url.pathname} ${problem}`);
  }

  *#checkRequest({ parameters = [], requestBody }: Operation, { url, sent }: Exchange) {
    const query = parameters.filter((each) => each.in === "query");
    for (const [name, text] of url.searchParams) {
      const { schema } = query.find((each) => each.name === name) ?? {};
      const isNumber = schema !== undefined && "type" in schema && schema.type === "integer";
      if (schema === undefined) yield `has no parameter ${name}`;
      else yield* this.#checkSchema(schema, isNumber ? Number(text) : text);
    }
    for (const { name, required } of query) {
      if (required && !url.searchParams.has(name)) yield `lacks ${name}`;
    }
    if (requestBody === undefined && sent !== "") yield "takes no body";
    const schema = requestBody?.content["application/json"]?.schema;
    if (schema !== undefined) yield* this.#checkSchema(schema, JSON.parse(sent));
  }

  *#checkResponse(
    { responses }: Operation,
    { status, type = "", received }: Exchange,
  ): Generator<string, void> {
    // The client disconnected before the response.
    if (status === undefined) return;
    const found = responses[status] ?? (status >= 400 ? responses["default"] : undefined);
    if (found === undefined) return yield `has no documented status ${status}`;
    const shared = this.#document.components.responses[found.$ref?.split("/").at(-1) ?? ""];
    const { content } = shared ?? found;
    if (content === undefined) return;
    if (content[type] === undefined) return yield `has no documented content type ${type}`;
    const { schema } = content[type];
    if (schema === undefined) return;
    const documents = type.endsWith("ndjson") ? received.split("\n").slice(0, -1) : [received];
    for (const text of documents) yield* this.#checkSchema(schema, JSON.parse(text));
  }

  #checkSchema(schema: object, value: unknown): readonly string[] {
    const rebased = JSON.stringify(schema).replaceAll('"#/components/', '"api#/components/');
    const validate = this.#compiled.getOrInsertComputed(rebased, () =>
      this.#ajv.compile(JSON.parse(rebased)),
    );
    return validate(value) ? [] : [this.#ajv.errorsText(validate.errors)];
  }
}
