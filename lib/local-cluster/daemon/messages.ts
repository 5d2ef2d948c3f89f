/** The data that `ringlet start --background` exchanges with its background process during startup. */
import { quote } from '../../core/errors.ts';
import { type ExitStatus, InputError } from '../../terminal/exit.ts';
import type { ClusterArguments } from '../../terminal/options.ts';
import type { ServerArguments } from '../servers/open-servers.ts';

/** The environment variable that marks the background process, and has its task as JSON. */
export const ARGUMENTS_VARIABLE = 'RINGLET_BACKGROUND_ARGUMENTS';

export interface BackgroundArguments extends ClusterArguments, ServerArguments {
  readonly page?: number | true;
  readonly history?: boolean;
}

export interface BackgroundTask {
  readonly given: BackgroundArguments;
  /** The file descriptors that the process has inherited from the caller, and must close. */
  readonly descriptors: readonly number[];
}

/** The addresses of the servers. Each is `null` if its server was not requested. */
export interface Addresses {
  /** The DynamoDB endpoint. */
  readonly url: string | null;
  readonly redisUrl: string | null;
  readonly pageUrl: string | null;
}

export type StartupOutcome =
  | { readonly type: 'ready'; readonly addresses: Addresses }
  | { readonly type: 'failed'; readonly line: string; readonly status: ExitStatus };

export type StartupMessage =
  | StartupOutcome
  | { readonly type: 'say' | 'remark'; readonly line: string };

export function alreadyRunningError(dataDir: string): InputError {
  return new InputError(
    `A cluster is already running in ${quote(dataDir)}. Control it with \`ringlet ctl\`, stop it first, or choose another directory.`,
  );
}
