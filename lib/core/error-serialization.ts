/**
 * Serializes errors as plain data, so that they keep their code, cause and stack trace when they are
 * sent to another thread or process.
 */

import { errorCodes } from './error-codes.ts';
import {
  aggregatedIn,
  CAUSE_DEPTH_MAX,
  codeOf,
  type ErrorCode,
  isError,
  isRingletError,
  type MessageParts,
  messageOf,
  messageParts,
  RingletError,
  type UniqueViolation,
  violationOf,
} from './errors.ts';

/**
 * An error serialized as plain data. A structured clone of the error itself would lose its class,
 * `code` and `definite`.
 */
export interface ErrorData {
  readonly name: string;
  readonly message: string;
  readonly stack: string | null;
  readonly code: string | null;
  readonly definite: boolean;
  /** The problem and advice of the message, present only for a {@link RingletError}. */
  readonly parts?: MessageParts | undefined;
  readonly violation?: UniqueViolation;
  /** The details of a failed system call, such as `syscall` and `path`. */
  readonly fields?: Readonly<Record<string, unknown>>;
  readonly cause?: ErrorData;
  /** The nested errors, present only for an `AggregateError` or a `SuppressedError`. */
  readonly errors?: readonly ErrorData[];
}

/** The properties with which Node.js describes a failed system call. */
const systemFields = ['errno', 'syscall', 'path', 'dest', 'address', 'port'];

/** Serializes an error, or any other thrown value, together with its causes. */
export function encodeError(error: unknown): ErrorData {
  return encodeNested(error, CAUSE_DEPTH_MAX);
}

function encodeNested(error: unknown, depth: number): ErrorData {
  if (!isError(error)) {
    return { name: 'Error', message: messageOf(error), stack: null, code: null, definite: false };
  }
  const { name, message, stack = null, cause } = error;
  const fields = systemFields
    .map((field) => [field, Reflect.get(error, field)] as const)
    .filter(([, value]) => typeof value === 'string' || typeof value === 'number');
  const errors = depth === 0 ? [] : aggregatedIn(error);
  const violation = violationOf(error);
  return {
    name,
    message,
    stack,
    code: codeOf(error),
    definite: isRingletError(error) && error.definite,
    parts: messageParts.get(error),
    ...(violation !== undefined && { violation }),
    ...(fields.length > 0 && { fields: Object.fromEntries(fields) }),
    ...(cause != null && depth > 0 && { cause: encodeNested(cause, depth - 1) }),
    ...(errors.length > 0 && { errors: errors.map((one) => encodeNested(one, depth - 1)) }),
  };
}

/**
 * Restores an error that {@link encodeError} serialized. The result is a {@link RingletError} if
 * its code is one of Ringlet's.
 */
export function decodeError(data: ErrorData): Error {
  const { name, message, code, definite, violation, errors } = data;
  const options = data.cause === undefined ? {} : { cause: decodeError(data.cause) };
  let error: Error;
  if (code !== null && Object.hasOwn(errorCodes, code)) {
    error = new RingletError(code as ErrorCode, '', { definite, violation, ...options });
    error.message = message;
    messageParts.set(error, data.parts ?? { problem: message, advice: undefined });
  } else {
    error =
      errors === undefined
        ? new Error(message, options)
        : new AggregateError(errors.map(decodeError), message, options);
    Object.assign(error, data.fields, { name }, code === null ? {} : { code });
  }
  if (data.stack !== null) error.stack = data.stack;
  return error;
}
