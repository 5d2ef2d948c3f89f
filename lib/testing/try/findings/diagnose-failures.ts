/** Names the mistake behind a test failure, from the fault, the requests and the test's error. */
import type { FaultName } from '../../../emulators/fault-options.ts';
import type { RequestEvent } from '../trial/request-events.ts';
import { isRedis, type Suspect } from '../trial/suspects.ts';
import type { Diagnosis } from './finding.ts';
import type { RuleId } from './rules.ts';

/** Matches the errors that DynamoDB and Redis clients throw for an injected fault. */
const CLIENT_ERROR =
  /ConditionalCheckFailed|conditional request failed|Transaction ?Cancel|TransactionConflict|Internal ?Server ?Error|Connection is closed|MaxRetries|ECONNRESET|Socket closed/i;
/** Matches a failed comparison, and the errors of a program that has crashed on unexpected data. */
const WRONG_RESULT =
  /^(?:Expected|Received|Different|expect\(|assert|Failed: DID NOT RAISE)|\b(?:Assertion|Type|Reference|Key|Attribute|Index)Error\b|\b(?:want(?:ed)?|Not equal)\b[: ]/;
/** Matches a test that has received an error where it expected a result. */
const REJECTED =
  /rejected .*instead of resolv|promise rejected|unwanted rejection|(?:Received:|got|expected|assert) [45]\d\d\b|\b[45]\d\d !== 2\d\d\b/i;

const staticRules: Readonly<Partial<Record<FaultName, RuleId>>> = {
  smallPages: 'mishandled-pages',
  partialBatches: 'mishandled-batch',
  staleReads: 'stale-read',
  indexLagMs: 'stale-index',
  throttled: 'throttled',
  tableLagMs: 'inactive-table',
  expiryLagMs: 'expired-item',
  killed: 'node-down',
  latencyMs: 'slow-response',
};

/**
 * Returns the diagnosis for a fault that has made a test fail.
 * @param events The test's requests, starting with the one that got the fault.
 * @param error The test's error on one line.
 */
export function diagnoseFailure(
  { fault, request, place }: Suspect,
  events: readonly RequestEvent[],
  error: string,
): Diagnosis {
  const diagnosis = { place, details: [], severity: 'error' } as const;
  const rule = staticRules[fault];
  if (rule !== undefined) return { ...diagnosis, rule };
  const [first, ...later] = events;
  const retry = later.find((one) => one.request === first?.request && one.about === first.about);
  const isThrown = isReportedError(error);
  const passedOn = { ...diagnosis, severity: 'warning' } as const;
  if (fault === 'conflicts') {
    if (retry === undefined && isThrown) return { ...passedOn, rule: 'unretried-conflict' };
    return { ...diagnosis, rule: 'mishandled-conflict' };
  }
  if (retry === undefined || (isRedis(request) && CLIENT_ERROR.test(error))) {
    return { ...(CLIENT_ERROR.test(error) ? passedOn : diagnosis), rule: 'lost-response' };
  }
  if (retry.outcome === 'ok') return { ...diagnosis, rule: 'retry-differs' };
  return { ...(isThrown ? passedOn : diagnosis), rule: 'retry-fails' };
}

/** True if the application has reported an error rather than a wrong result, so its caller can retry. */
export function isReportedError(error: string): boolean {
  return CLIENT_ERROR.test(error) || REJECTED.test(error) || isOwnError(error);
}

/** True for an exception that the application has thrown, such as `EmailTakenError: ann`. */
function isOwnError(error: string): boolean {
  return error !== '' && !WRONG_RESULT.test(error) && !/timed out|timeout|killed by/i.test(error);
}
