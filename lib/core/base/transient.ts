/**
 * Classifies errors as transient, which means that the same request may succeed if it is retried.
 * Whether a retry is also safe is a separate question: a write that failed with an indefinite error
 * may have been applied, so it may be retried only if it is idempotent.
 */
import { codeOf, type ErrorCode, isRingletError } from '../errors.ts';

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

/** An error of the AWS SDK: either a rejection by the server or a network failure. */
export interface ServiceError extends Error {
  readonly $metadata?: { readonly httpStatusCode?: number };
  readonly CancellationReasons?: readonly { readonly Code?: string }[];
}

/** DynamoDB's names for a conflict with a concurrent request. */
export const conflictNames: ReadonlySet<string> = new Set([
  'ReplicatedWriteConflictException',
  'TransactionConflict',
  'TransactionConflictException',
  'TransactionInProgressException',
]);

/** Returns the cancellation reasons of a transaction, or the error's name for other errors. */
export function reasonsOf({ name, CancellationReasons: reasons }: ServiceError): readonly string[] {
  if (reasons === undefined) return [name];
  return reasons.map(({ Code = 'None' }) => Code).filter((reason) => reason !== 'None');
}

/** True if the error is transient, so that a retry of the same request may succeed. */
export function isTransientServiceError(error: ServiceError): boolean {
  const status = error.$metadata?.httpStatusCode;
  // Not every error without a status is a network error: the SDK also fails if it has no region or
  // credentials.
  if (status === undefined) return codeOf(error) !== null || /Timeout|Abort/.test(error.name);
  if (status < 400 || status >= 500 || status === 429) return true;
  return reasonsOf(error).every((reason) => isThrottling(reason) || conflictNames.has(reason));
}
