import type { Door } from "../../../api/contract/index.ts";

/** A request that is under way before the page has asked for it. */
export type AskedAhead = { readonly answer: Promise<Response>; readonly over: AbortController };

/** What the document's own script (`opening.ts`) hands to the page's. The two share no module. */
export type HeadStart = {
  /** Of the session; undefined where there is none. */
  readonly key: string | undefined;
  /** Why the ticket in the address has not let this browser in; else empty. */
  readonly refusal: string;
  readonly door: Promise<Door>;
  /** `GET`s with that key, by their path. Each is taken once. */
  readonly asked: Map<string, AskedAhead>;
};

declare global {
  var skeinHeadStart: Promise<HeadStart>;
}
