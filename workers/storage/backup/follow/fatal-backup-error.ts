/**
 * The error that stops a continuous backup, or prevents it from starting, because continuing could
 * destroy data. The follower retries after all other Ringlet errors.
 */
import { quote } from '../../../../lib/core/errors.ts';
import { explainError } from '../../directory/directory-error.ts';

export class FatalBackupError extends Error {
  override readonly name = 'FatalBackupError';

  constructor(directory: string, problem: string, advice: string) {
    super(`The continuous backup cannot use ${quote(directory)}: ${problem}. ${advice}`);
  }
}

/**
 * Like `explainError`, but returns a {@link FatalBackupError} unchanged instead of wrapping it as a
 * system error.
 */
export function explainUnlessFatal(directory: string, error: unknown): Error {
  return error instanceof FatalBackupError ? error : explainError(directory, error);
}
