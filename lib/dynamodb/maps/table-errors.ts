/**
 * Classifies the errors of the AWS SDK as transient or permanent, and converts them to
 * `RingletError`s with advice.
 */
import {
  conflictNames,
  isThrottling,
  isTransientServiceError,
  reasonsOf,
  type ServiceError,
} from '../../core/base/transient.ts';
import {
  codeOf,
  type ErrorCode,
  isRingletError,
  messageOf,
  RingletError,
} from '../../core/errors.ts';

/** The error codes which mean that no connection was established. */
const unreachable: ReadonlySet<string> = new Set(['EAI_AGAIN', 'ECONNREFUSED', 'ENOTFOUND']);

type Diagnosis = readonly [code: ErrorCode, problem: string, advice: string];

const rightsAdvice =
  "Check the client's credentials, and grant the IAM permissions listed in node_modules/ringlet/docs/migrate-to-dynamodb.md.";
export const clockAdvice =
  "Synchronize this machine's clock, because it determines when items expire.";
export const rewatchAdvice = 'Start a new watch with `initial: true` to get the current items.';

/**
 * Returns the server's error that caused a {@link tableError} if it has one of these reasons, and
 * otherwise `null`.
 */
export function rejectionOf(error: unknown, ...reasons: readonly string[]): ServiceError | null {
  const cause = isRingletError(error) ? (error.cause as ServiceError | undefined) : undefined;
  if (cause?.$metadata === undefined) return null;
  return reasonsOf(cause).some((reason) => reasons.includes(reason)) ? cause : null;
}

/** True if the failed attempt certainly had no effect on the table. */
export function isRejection(error: ServiceError): boolean {
  const status = error.$metadata?.httpStatusCode ?? 0;
  return (status >= 400 && status < 500) || unreachable.has(codeOf(error) ?? '');
}

/**
 * True if the error concerns expired credentials or an expired signature, which a retry may renew.
 */
export function mayRenew({ name, message }: ServiceError): boolean {
  return /ExpiredToken|CredentialsProvider|RequestExpired|Signature expired/.test(
    `${name} ${message}`,
  );
}

/**
 * Converts the failure of a table request to a `RingletError`.
 *
 * @param cause The error of the last attempt, or `null` if that attempt got no response.
 */
export function tableError(
  operation: string,
  table: string,
  cause: ServiceError | null,
  definite: boolean,
): RingletError {
  const [code, problem, advice] = diagnose(cause, table);
  const detail = cause === null ? '' : `: ${cause.message || codeOf(cause) || messageOf(cause)}`;
  return new RingletError(code, `${operation}(): the table "${table}" ${problem}${detail}`, {
    definite,
    cause: cause ?? undefined,
    advice,
  });
}

export function uniqueUnsupportedError(): RingletError {
  const problem = 'The server does not support transactions, so it cannot enforce a unique index';
  const advice =
    'Use a server that supports transactions, such as DynamoDB, or a non-unique index.';
  return new RingletError('RINGLET_UNSUPPORTED', problem, { advice });
}

function diagnose(error: ServiceError | null, table: string): Diagnosis {
  if (error === null) {
    return [
      'RINGLET_TIMEOUT',
      'did not respond in time',
      'Check the network, or increase the timeout.',
    ];
  }
  const reasons = reasonsOf(error);
  const text = `${reasons.join(' ')} ${error.message}`;
  if (isTransientServiceError(error)) {
    if (reasons.some(isThrottling)) {
      return [
        'RINGLET_OVERLOADED',
        'is throttling requests',
        "Reduce the request rate, or increase the table's capacity.",
      ];
    }
    if (reasons.some((reason) => conflictNames.has(reason))) {
      return [
        'RINGLET_TIMEOUT',
        'kept rejecting the request because of concurrent writes to the same item',
        'Retry, or increase the timeout.',
      ];
    }
    const advice = "Check the client's endpoint and the network, then retry.";
    return ['RINGLET_UNAVAILABLE', 'is unreachable', advice];
  }
  if (/ResourceNotFound/.test(text)) {
    const advice = table.startsWith('arn:')
      ? "Check the ARN and the client's region. To create the table, pass its name and `create: true` to openTable()."
      : "Check the table name and the client's region, or pass `create: true` to openTable().";
    return ['RINGLET_TABLE', 'does not exist', advice];
  }
  if (/UnknownOperation/.test(text)) {
    return [
      'RINGLET_UNSUPPORTED',
      'is on a server that does not support a required operation',
      'Use DynamoDB, or a compatible server that supports the operation.',
    ];
  }
  if (/Validation.*\b4 ?MB/.test(text)) {
    return [
      'RINGLET_TABLE',
      'rejected a transaction whose items exceed 4 MB',
      'Read and write fewer or smaller items in each transaction. The items that it only reads, replaces or deletes count too.',
    ];
  }
  if (/TooSkewed|RequestExpired|Signature (?:expired|not yet current)/.test(text)) {
    return ['RINGLET_TABLE', "rejected the request's timestamp", clockAdvice];
  }
  if (/AccessDenied|Credentials|Signature|Token|Unrecognized/.test(text)) {
    return ['RINGLET_TABLE', 'denied access', rightsAdvice];
  }
  return [
    'RINGLET_TABLE',
    'rejected the request',
    'Check the configuration of the table and of the client.',
  ];
}
