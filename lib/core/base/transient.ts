/**
 * Classifies errors as transient, which means that the same request may succeed if it is retried.
 * Whether a retry is also safe is a separate question: a write that failed with an indefinite error
 * may have been applied, so it may be retried only if it is idempotent.
 */
import { type ErrorCode, isRingletError } from '../errors.ts';

const transientCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'RINGLET_NODE_STOPPED',
  'RINGLET_OVERLOADED',
  'RINGLET_QUORUM_UNMET',
  'RINGLET_SESSION_BEHIND',
  'RINGLET_TIMEOUT',
  'RINGLET_UNAVAILABLE',
]);

/** DynamoDB's names for throttling, as errors and as reasons for a canceled transaction. */
const throttlingNames: ReadonlySet<string> = new Set([
  'LimitExceededException',
  'ProvisionedThroughputExceeded',
  'ProvisionedThroughputExceededException',
  'RequestLimitExceeded',
  'ThrottlingError',
  'ThrottlingException',
]);

/** Returns true if a request to a cluster or a table failed with a transient error. */
export function isTransient(error: unknown): boolean {
  return isRingletError(error) && transientCodes.has(error.code);
}

/** Returns true if the name of a DynamoDB error means that the request was throttled. */
export function isThrottling(name: string): boolean {
  return throttlingNames.has(name);
}
