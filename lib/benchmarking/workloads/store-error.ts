/** The error of a store other than Ringlet. */

/** A failed operation. The results count failures by `code`. */
export class StoreError extends Error {
  override readonly name = 'StoreError';
  readonly code: string;
  /** True if the failure is transient, such as throttling. Only the load phase retries it. */
  readonly isRetryable: boolean;

  constructor(code: string, message: string, options?: ErrorOptions & { isRetryable?: boolean }) {
    super(message, options);
    this.code = code;
    this.isRetryable = options?.isRetryable ?? false;
  }
}
