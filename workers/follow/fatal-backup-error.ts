/** The error after which a follower must not begin or go on, because it could destroy something. It tries again after all others. */
import { quote } from '../../lib/core/errors.ts';
import { explainError } from '../directory/directory-error.ts';

export class FatalBackupError extends Error {
  override readonly name = 'FatalBackupError';

  constructor(directory: string, problem: string, advice: string) {
    super(`The continuous backup cannot use ${quote(directory)}: ${problem}. ${advice}`);
  }
}

/** As `explainError`, which would take a {@link FatalBackupError} for an error of the system. */
export function explainUnlessFatal(directory: string, error: unknown): Error {
  return error instanceof FatalBackupError ? error : explainError(directory, error);
}
