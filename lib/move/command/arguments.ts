/** The options of `ringlet move`, and the variables of the environment that it reads. */

/** The options, as commander parses them. */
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

/** The variables that all SDKs of AWS read. Servers on one's own machine take any credentials. */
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
