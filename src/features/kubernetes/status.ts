// Errors, as the `Status` objects that Kubernetes clients understand.

const statusCodes = {
  BadRequest: 400,
  Unauthorized: 401,
  Forbidden: 403,
  NotFound: 404,
  MethodNotAllowed: 405,
  NotAcceptable: 406,
  AlreadyExists: 409,
  Conflict: 409,
  Expired: 410,
  RequestEntityTooLarge: 413,
  UnsupportedMediaType: 415,
  Invalid: 422,
  TooManyRequests: 429,
  InternalError: 500,
  ServiceUnavailable: 503,
  Timeout: 504,
} as const;

export type StatusReason = keyof typeof statusCodes;

export type StatusCause = {
  readonly reason: string;
  readonly message: string;
  readonly field?: string;
};

type StatusDetails = {
  readonly name?: string;
  readonly group?: string;
  readonly kind?: string;
  readonly causes?: readonly StatusCause[];
  readonly retryAfterSeconds?: number;
};

export class StatusError extends Error {
  readonly reason: StatusReason;
  readonly details: StatusDetails | undefined;

  constructor(reason: StatusReason, message: string, details?: StatusDetails) {
    super(message);
    this.reason = reason;
    this.details = details;
  }

  toStatus() {
    const { message, reason, details } = this;
    const failure = { status: "Failure", message, reason, details, code: statusCodes[reason] };
    return { kind: "Status", apiVersion: "v1", metadata: {}, ...failure };
  }
}

type ResourceName = { readonly group: string; readonly plural: string };

/** An error about one object, such as `deployments.apps "web" not found`. */
export function objectError(
  reason: StatusReason,
  { group, plural }: ResourceName,
  name: string,
  problem: string,
): StatusError {
  const message = `${plural}${group && `.${group}`}${name && ` "${name}"`} ${problem}`;
  return new StatusError(reason, message, { name, ...(group && { group }), kind: plural });
}

export function notFound(resource: ResourceName, name: string): StatusError {
  return objectError("NotFound", resource, name, "not found");
}
