/** Checks that the run without faults can be compared with later runs, and explains it if not. */

import { DYNAMO_PORT } from '../../emulators/ports.ts';
import { InputError } from '../../terminal/exit.ts';
import { reportsPasses } from './failed-tests.ts';
import { NAMED_COUNT_MAX } from './reports/console.ts';
import { oneLine } from './reports/text.ts';
import { failureOf, type Run } from './run.ts';

const NO_REQUEST =
  "The tests sent no requests to Ringlet's server. Make the application read its endpoint from AWS_ENDPOINT_URL_DYNAMODB or REDIS_URL, or pass the port that it uses with --port or --redis-port.";

/** Matches the messages of shells and npm about a missing command or script. */
const NOT_BEGUN = /not found|not recognized as|missing script|no test specified/i;

/**
 * @param isFree True if the user did not pass `--port`.
 * @throws {InputError} if the tests did not complete or sent no requests
 */
export function checkFirstRun(run: Run, isFree: boolean): void {
  const { outcome, signal, failed, lastLines, output, met, logFile, port } = run;
  const hasRequests = met.requestCount > 0;
  const isTaken = isFree && port !== DYNAMO_PORT;
  const noRequest = isTaken
    ? `${NO_REQUEST} The usual DynamoDB port, ${DYNAMO_PORT}, is in use by another process.`
    : NO_REQUEST;
  // If the tests failed without sending a request, they probably could not reach the server. The
  // exception is output which shows that the test command did not start at all.
  const advice =
    hasRequests || NOT_BEGUN.test(lastLines.join('\n'))
      ? 'Make the command pass on its own first.'
      : noRequest;
  // A nonzero exit status is acceptable if the tests ran, because some commands fail even after all
  // tests have passed.
  const isNamed = failed.length > 0 || reportsPasses(output);
  const isComplete = outcome === 'failed' && signal === null && isNamed;
  const isUsable = outcome === 'passed' || (isComplete && hasRequests);
  if (!isUsable) {
    const ended = signal === null ? 'failed' : `were killed by ${signal}`;
    const what = outcome === 'timeout' ? 'timed out' : ended;
    const named = oneLine([...failed, ...lastLines].slice(0, NAMED_COUNT_MAX).join('; '));
    const reason = named === '' ? ' and printed nothing' : `: ${named} (full output in ${logFile})`;
    const error =
      failed.length === 0
        ? ''
        : ` The first error was: ${oneLine(failureOf(run, failed[0]!).error)}`;
    throw new InputError(
      `The tests ${what} before any fault was injected${reason}. ${advice}${error}`,
    );
  }
  if (!hasRequests) throw new InputError(noRequest);
}
