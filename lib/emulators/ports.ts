/**
 * The default ports of the servers, which are the ones that clients try unless they are configured
 * otherwise.
 */
export const DYNAMO_PORT = 8000;
export const REDIS_PORT = 6379;

/**
 * The port of `ringlet page`. It is fixed so that shared links work, and spells RING on a telephone
 * keypad.
 */
export const PAGE_PORT = 7464;
