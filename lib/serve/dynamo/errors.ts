/**
 * Errors as DynamoDB sends them: an HTTP status, and a body with `__type` and a message. SDKs choose
 * by `__type` whether they repeat a request, so every error has exactly one of the service's own.
 */
import { isRingletError } from '../../core/errors.ts';

const SERVICE = 'com.amazonaws.dynamodb.v20120810#';
const CORAL_SERVICE = 'com.amazon.coral.service#';

/** The types of errors, with their prefix on the wire and the name of the member with the message. */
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

/** An answer that is an error. Its message goes to the client as it is. */
export class DynamoError extends Error {
  readonly type: DynamoErrorType;
  /** More members of the body, such as the `Item` that a condition was checked against. */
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

  /** The body of the answer, before it becomes JSON. */
  get body(): Record<string, unknown> {
    const [prefix, member] = errorTypes[this.type];
    const text = this.message === '' ? {} : { [member]: this.message };
    return { __type: prefix + this.type, ...text, ...this.members };
  }
}

/**
 * A key or an item that does not fit its table. A single request is refused for it. In a transaction it is the
 * reason that the item is given, and all others are given theirs.
 */
export class SchemaMismatchError extends DynamoError {
  constructor(message: string) {
    super('ValidationException', message);
  }
}

/** The code of an error about one part of a request, such as a statement of a batch. */
export function codeOf({ type }: DynamoError): string {
  const isError = type === 'ValidationException' || type === 'ThrottlingException';
  return type.replace('Exception', isError ? 'Error' : '');
}

/** A request that the service understands but refuses. */
export function validationError(message: string): DynamoError {
  return new DynamoError('ValidationException', message);
}

const INVALID = 'One or more parameter values were invalid: ';

/** The same, with the words that begin most messages about parameters. */
export function invalidParameter(problem: string): DynamoError {
  return validationError(INVALID + problem);
}

/** The same for an item that does not fit its table. */
export function schemaMismatch(problem: string): SchemaMismatchError {
  return new SchemaMismatchError(INVALID + problem);
}

/** JSON of the wrong type. */
export function serializationError(message: string): DynamoError {
  return new DynamoError('SerializationException', message);
}

/** A write that failed may have taken place, which is what a 500 means to programs. */
export function toDynamoError(error: unknown): DynamoError {
  if (error instanceof DynamoError) return error;
  if (isRingletError(error, 'RINGLET_KEY_TOO_LARGE')) return validationError(error.message);
  const message = error instanceof Error ? error.message : String(error);
  return new DynamoError('InternalServerError', message);
}
