/** Recognizes the errors with which clients report a broken connection, a timeout, or an outage of a server. */

import { isTransientServiceError, type ServiceError } from '../../../../core/base/transient.ts';
import { codeOf } from '../../../../core/errors.ts';

const CODES = /^(ECONN(RESET|REFUSED|ABORTED)|EPIPE|ETIMEDOUT|UND_ERR_(SOCKET|\w+_TIMEOUT))$/;

/** The names of the error classes of Node.js, the AWS SDK, axios, ioredis and node-redis. */
const NAMES =
  /TimeoutError$|^(Abort|Canceled|MaxRetriesPerRequest|SocketClosedUnexpectedly|ClientOffline)Error$/;

/** The error replies of the Redis server during an outage, and the messages of ioredis. */
const MESSAGES =
  /^(TRYAGAIN|UNCERTAIN) |^(Connection is closed|Command timed out|Command aborted due to connection close|Stream isn't writeable)/;

export function isOfFault(error: ServiceError): boolean {
  if (error.$metadata?.httpStatusCode !== undefined) return isTransientServiceError(error);
  // HTTP clients such as axios and got throw an error for the status of a response.
  const { status, statusCode } = Object(Reflect.get(error, 'response'));
  return (
    (status ?? statusCode) >= 500 ||
    CODES.test(codeOf(error) ?? '') ||
    [error.name, error.constructor.name].some((name) => NAMES.test(name)) ||
    MESSAGES.test(error.message)
  );
}
