/** The environment variables that configure a client of the DynamoDB API. */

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
