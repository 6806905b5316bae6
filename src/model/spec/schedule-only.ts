/** Why a job with `refusesManualRun` is not started, by `job run` or by `once`. */
export function describeScheduleOnly(job: string): string {
  return `${job} has \`manual: false\`, so only its schedule starts it. Remove that from its \`triggers\`.`;
}
