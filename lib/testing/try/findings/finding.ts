/** A finding is one diagnosed mistake at one line of the application. */
import type { Tally } from '../cause-search.ts';
import type { Plan } from '../plans.ts';
import type { SourceLine } from '../source-code.ts';
import type { RequestEvent } from '../trial/request-events.ts';
import { operationOf } from '../trial/suspects.ts';
import type { RuleId } from './rules.ts';

/**
 * The severities, highest first.
 * - `error`: The application loses data or returns a wrong result.
 * - `warning`: The behavior may be intended, for example because the caller receives an error.
 * - `note`: The behavior is usually correct.
 */
export const severities = ['error', 'warning', 'note'] as const;
export type Severity = (typeof severities)[number];

export interface Diagnosis {
  readonly rule: RuleId;
  readonly severity: Severity;
  /** The line to blame, such as `src/cart.ts:12`, or an empty string if it is unknown. */
  readonly place: string;
  /** Further facts for the report. Their texts may come from the tests. */
  readonly details: readonly (readonly [label: string, text: string])[];
}

export interface Finding extends Diagnosis {
  /** The name in `--only` of the fault or check that found it, such as `small-pages`. */
  readonly fault: string;
  /** The plan that injected the fault, or `null` if no fault was needed. */
  readonly plan: Plan | null;
  /** The operation and the tables, such as `GetItem carts`. It is empty for a cluster-wide fault. */
  readonly request: string;
  /** The source at {@link place}, or `null` if it is missing or minified. */
  readonly source: SourceLine | null;
  /** The lines that led to the request, innermost first, with their functions. */
  readonly chain: readonly { readonly place: string; readonly functionName: string }[];
  /** The requests that show the mistake. */
  readonly events: readonly RequestEvent[];
  /** The recorded name and the file of a test that shows the mistake. Either may be empty. */
  readonly test: string;
  readonly file: string;
  /** The printed names of the tests that failed. It is empty if no assertion notices the mistake. */
  readonly tests: readonly string[];
  /** The error of the first failed test on one line, and in full. */
  readonly error: string;
  readonly text: string;
  readonly withFault: Tally;
  readonly without: Tally;
}

export function isAtLeast(severity: Severity, threshold: Severity): boolean {
  return severities.indexOf(severity) <= severities.indexOf(threshold);
}

/**
 * Merges findings of the same fault, operation and line, and sorts them by severity and position. A
 * line that accesses several tables, or that several tests reach, is one bug.
 */
export function mergeFindings(findings: readonly Finding[]): Finding[] {
  const nameOf = ({ fault, request, place }: Finding) =>
    JSON.stringify([fault, place, place === '' ? request : operationOf(request)]);
  const merged = [...Map.groupBy(findings.toSorted(byEvidence), nameOf).values()].map((same) => {
    const [first] = same as [Finding];
    const operation = operationOf(first.request);
    const tables = new Set(same.map(({ request }) => request.slice(operation.length + 1)));
    const request = `${operation} ${[...tables].slice(0, TABLE_COUNT_MAX).join(', ')}`.trim();
    const details = new Map(same.flatMap((one) => one.details).map((one) => [one.join(), one]));
    return {
      ...first,
      request,
      details: [...details.values()],
      tests: [...new Set(same.flatMap(({ tests }) => tests))],
    };
  });
  const positions = new Intl.Collator('en', { numeric: true });
  return merged.toSorted((a, b) => bySeverity(a, b) || positions.compare(a.place, b.place));
}

const TABLE_COUNT_MAX = 5;

function bySeverity(a: Finding, b: Finding): number {
  return severities.indexOf(a.severity) - severities.indexOf(b.severity);
}

/** The rules that say more, or less, than others about the same line. */
const ruleScores: Partial<Record<RuleId, number>> = { 'repeated-page': 2, 'racing-create': -1 };

/** Prefers the more severe finding, then the more informative rule, and then a failed test. */
function byEvidence(a: Finding, b: Finding): number {
  const score = ({ rule, tests }: Finding) => (ruleScores[rule] ?? 0) + Math.min(tests.length, 1);
  return bySeverity(a, b) || score(b) - score(a);
}
