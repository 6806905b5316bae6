/**
 * What needs a person: agreed and observed facts become things, each with its cause, its remedy
 * and the commands that help. `status`, the page and the terminal show these very words.
 */
export { type Concern, type Reason, reasons } from "./concern.ts";
export { Lookout, type Outlook } from "./lookout.ts";
export type { Circumstances } from "./scene.ts";
export type { Sighting } from "./survey.ts";
