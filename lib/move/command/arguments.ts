/** The options of `ringlet move`, and the environment variables that it reads. */

/** The command-line options as parsed by commander. */
export interface MoveArguments {
  readonly all?: boolean;
  readonly maps?: boolean;
  readonly from: string;
  readonly data?: string;
  readonly to: string;
  readonly quiet: number;
  readonly replace?: boolean;
  readonly progress: string;
  readonly json?: boolean;
}

/**
 * Reads the credentials and region from the standard AWS environment variables. The defaults suit
 * local servers, which accept any credentials.
 */
export function environmentOptions() {
  const { env } = process;
  return {
    credentials: {
      keyId: env.AWS_ACCESS_KEY_ID ?? 'any',
      secret: env.AWS_SECRET_ACCESS_KEY ?? 'any',
      sessionToken: env.AWS_SESSION_TOKEN,
    },
    region: env.AWS_REGION ?? env.AWS_DEFAULT_REGION ?? 'us-east-1',
  };
}
