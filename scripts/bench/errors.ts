/** A benchmark could not run. The message gives the cause and the remedy. */
export class UnableToRun extends Error {
  override readonly name = "UnableToRun";
}
