/** The answer of `explain`, which the REPL and the browser show. */

export interface ExplainedRequest {
  /** The name by which conclusions refer to the request, such as `read 7`. */
  readonly label: string;
  readonly atMs: number;
  readonly result: string;
  readonly path: string;
  /** The faults that affected the request, or an empty string. */
  readonly faults: string;
}

export interface Explanation {
  readonly requests: readonly ExplainedRequest[];
  readonly conclusions: readonly { readonly kind: string; readonly text: string }[];
  /** What the history lacks, or that it shows no problem. */
  readonly notes: readonly string[];
}

/** Returns a local time of day with milliseconds, such as `14:03:59.120`. */
export function clockTimeOf(atMs: number): string {
  const date = new Date(atMs);
  return `${date.toTimeString().slice(0, 8)}.${String(date.getMilliseconds()).padStart(3, '0')}`;
}
