/**
 * The answer of a benchmark: one sentence, one chart and the result of each side. It starts the HTML
 * report and ends the terminal output.
 *
 * Invariant: if the command fails, the sentence says why. An invalid run has no other answer.
 */
import type { Markup } from '../charts/markup.ts';
import { formatList } from '../plan/descriptions.ts';
import { hasCapacity } from '../plan/plan.ts';
import type { Session } from '../run/session.ts';
import {
  type BaselineCheck,
  describeCheck,
  hasFailed,
  isInconclusive,
} from '../verdicts/baseline/check.ts';
import type { Violation } from '../verdicts/limits.ts';
import type { Notice } from '../verdicts/notices.ts';
import { invalidityOf, validityNoticesOf } from '../verdicts/validity.ts';
import { drawCheck } from './baseline-chart.ts';
import type { ModeReport, SideResult } from './results.ts';

export interface Answer {
  readonly sentence: string;
  readonly chart: Markup | null;
  readonly sides: readonly SideResult[];
}

/** The results of the checks that apply to every mode. */
interface Findings {
  readonly sessions: readonly Session[];
  /** The reason why the run is invalid, or `null`. */
  readonly failure: string | null;
  readonly violations: readonly Violation[];
  readonly notices: readonly Notice[];
  readonly check: BaselineCheck | null;
  readonly hasPassed: boolean;
}

/** The notices that limit what the sentence may claim. */
const caveatTexts: Readonly<Partial<Record<Notice['code'], string>>> = {
  'too-short': 'short run',
  'clients-bound': 'limited by the number of clients',
  'generator-bound': 'limited by the load generator',
  'window-bound': "limited by the client's window",
  'machine-bound': 'limited by this machine',
  'no-capacity': 'all nodes share one machine',
  'no-work': 'an operation did no work',
  'not-found': 'reads found no record',
};

/** Returns `null` if a valid run has nothing to report, such as one that only loads records. */
export function answerOf(report: ModeReport | null, findings: Findings): Answer | null {
  const { sessions, failure, notices, check, hasPassed } = findings;
  const sides = (report?.sides ?? []).map((side) => applyFindings(side, findings));
  if (failure !== null) return { sentence: failure, chart: null, sides };
  if (report === null) return null;
  const { plan, signal } = sessions[0]!;
  const caveats = [
    ...(signal.aborted ? ['interrupted'] : []),
    ...(plan.isSimulated ? ['simulated'] : hasCapacity(plan) ? ['modeled capacity'] : []),
    ...(report.caveats ?? []),
    ...caveatsOf(notices),
  ];
  // A baseline check that passes must not hide another failure, such as a missed SLO.
  const { headline, chart } =
    check !== null && (hasPassed || !check.passed)
      ? { headline: describeCheck(check).headline.replace(/\.$/, ''), chart: drawCheck(check) }
      : report;
  return { sentence: sentenceOf(headline, caveats, sides), chart: chart ?? report.chart, sides };
}

function caveatsOf(notices: readonly Notice[]): string[] {
  return [...new Set(notices.flatMap(({ code }) => caveatTexts[code] ?? []))];
}

function applyFindings(side: SideResult, { sessions, violations, check }: Findings): SideResult {
  const session = sessions.find(({ target }) => target.label === side.label)!;
  const metrics = (check?.metrics ?? []).filter((one) => [side.label, ''].includes(one.side));
  const doubts = [...new Set(metrics.filter(isInconclusive).map(({ verdict }) => verdict))];
  return {
    ...side,
    misses: [
      ...(side.misses ?? []).filter((miss) => miss !== 'invalid'),
      ...(metrics.some(hasFailed) ? ['baseline'] : []),
      ...(check?.outcome === 'inconclusive' && !check.passed ? doubts : []),
    ],
    failures: [
      ...(invalidityOf(session) === null ? [] : ['invalid']),
      ...side.failures,
      ...violations.filter(({ label }) => label === side.label).map(({ reason }) => reason),
    ],
    warnings: [
      ...(session.signal.aborted ? ['incomplete'] : []),
      ...side.warnings,
      ...caveatsOf(validityNoticesOf(session)),
      ...doubts,
    ],
  };
}

/** Completes a headline with the limits of the measurement, and with the sides that failed a check. */
function sentenceOf(
  headline: string,
  caveats: readonly string[],
  sides: readonly SideResult[],
): string {
  const opening = headline.endsWith(')') ? `${headline.slice(0, -1)}; ` : `${headline} (`;
  const text = caveats.length === 0 ? headline : `${opening}${caveats.join(', ')})`;
  const failed = sides.filter(({ failures }) => failures.length > 0);
  if (failed.length === 0) return `${text}.`;
  const subject = sides.length > 1 ? formatList(failed.map(({ label }) => label)) : 'the run';
  const reasons = [...new Set(failed.flatMap(({ failures }) => failures))];
  return `${text}; ${subject} failed (${reasons.join(', ')}).`;
}
