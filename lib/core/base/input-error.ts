/**
 * The error of a tool for an invalid argument, file or other input. A command prints only its message, on one line.
 * It needs no Node.js, because the web UI also applies faults in a browser.
 */
export class InputError extends Error {
  override readonly name = 'InputError';
}
