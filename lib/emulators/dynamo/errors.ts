/**
 * Errors in DynamoDB's wire format: an HTTP status, and a JSON body with `__type` and a message.
 * SDKs decide by `__type` whether to retry, so every error uses one of DynamoDB's own types.
 */
import { isRingletError } from '../../core/errors.ts';

const SERVICE = 'com.amazonaws.dynamodb.v20120810#';
const CORAL_SERVICE = 'com.amazon.coral.service#';

/** For each error type: its `__type` prefix, the name of its message field, and its HTTP status. */
const errorTypes = {
  ConditionalCheckFailedException: [SERVICE, 'message', 400],
  DuplicateItemException: [SERVICE, 'message', 400],
  TransactionCanceledException: [SERVICE, 'Message', 400],
  TransactionConflictException: [SERVICE, 'message', 400],
  TransactionInProgressException: [SERVICE, 'Message', 400],
  IdempotentParameterMismatchException: [SERVICE, 'Message', 400],
  ResourceNotFoundException: [SERVICE, 'message', 400],
  TableNotFoundException: [SERVICE, 'message', 400],
  TableAlreadyExistsException: [SERVICE, 'message', 400],
  BackupNotFoundException: [SERVICE, 'message', 400],
  ExportNotFoundException: [SERVICE, 'message', 400],
  GlobalTableNotFoundException: [SERVICE, 'message', 400],
  ImportNotFoundException: [SERVICE, 'message', 400],
  PolicyNotFoundException: [SERVICE, 'message', 400],
  PointInTimeRecoveryUnavailableException: [SERVICE, 'message', 400],
  InvalidRestoreTimeException: [SERVICE, 'message', 400],
  AccessDeniedException: [CORAL_SERVICE, 'Message', 400],
  ResourceInUseException: [SERVICE, 'message', 400],
  LimitExceededException: [SERVICE, 'message', 400],
  ProvisionedThroughputExceededException: [SERVICE, 'message', 400],
  ThrottlingException: ['com.amazon.coral.availability#', 'message', 400],
  InternalServerError: [SERVICE, 'message', 500],
  ServiceUnavailable: [SERVICE, 'message', 503],
  ValidationException: ['com.amazon.coral.validate#', 'message', 400],
  SerializationException: [CORAL_SERVICE, 'Message', 400],
  UnknownOperationException: [CORAL_SERVICE, 'message', 400],
  MissingAuthenticationTokenException: [CORAL_SERVICE, 'message', 400],
  IncompleteSignatureException: [CORAL_SERVICE, 'message', 400],
} as const;

export type DynamoErrorType = keyof typeof errorTypes;

/** An error response. Its message is sent to the client unchanged. */
export class DynamoError extends Error {
  readonly type: DynamoErrorType;
  /** Additional fields of the response body, such as the `Item` that failed a condition. */
  readonly members: Readonly<Record<string, unknown>>;

  constructor(
    type: DynamoErrorType,
    message = '',
    members: Readonly<Record<string, unknown>> = {},
  ) {
    super(message);
    this.name = type;
    this.type = type;
    this.members = members;
  }

  get status(): number {
    return errorTypes[this.type][2];
  }

  /** The response body, before it is serialized as JSON. */
  get body(): Record<string, unknown> {
    const [prefix, member] = errorTypes[this.type];
    const text = this.message === '' ? {} : { [member]: this.message };
    return { __type: prefix + this.type, ...text, ...this.members };
  }
}

/**
 * A key or item that does not match its table's schema. A single request fails with this error. In
 * a transaction, it becomes the item's cancellation reason.
 */
export class SchemaMismatchError extends DynamoError {
  constructor(message: string) {
    super('ValidationException', message);
  }
}

/** Returns the error code for one part of a request, such as a statement of a batch. */
export function codeOf({ type }: DynamoError): string {
  const isError = type === 'ValidationException' || type === 'ThrottlingException';
  return type.replace('Exception', isError ? 'Error' : '');
}

/** Returns a ValidationException, the error for a well-formed but invalid request. */
export function validationError(message: string): DynamoError {
  return new DynamoError('ValidationException', message);
}

const INVALID = 'One or more parameter values were invalid: ';

/** Returns a ValidationException with DynamoDB's usual prefix for invalid parameters. */
export function invalidParameter(problem: string): DynamoError {
  return validationError(INVALID + problem);
}

/** Returns a {@link SchemaMismatchError} with DynamoDB's usual prefix for invalid parameters. */
export function schemaMismatch(problem: string): SchemaMismatchError {
  return new SchemaMismatchError(INVALID + problem);
}

/** Returns a SerializationException, the error for a JSON value of the wrong type. */
export function serializationError(message: string): DynamoError {
  return new DynamoError('SerializationException', message);
}

/**
 * Converts any error to a DynamoDB error. Cluster failures become status 500, which tells clients
 * that a write may have been applied.
 */
export function toDynamoError(error: unknown): DynamoError {
  if (error instanceof DynamoError) return error;
  if (isRingletError(error, 'RINGLET_KEY_TOO_LARGE')) return validationError(error.message);
  const message = error instanceof Error ? error.message : String(error);
  return new DynamoError('InternalServerError', message);
}
