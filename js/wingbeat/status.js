// Reads HTTP statuses, so that all of the client's retries judge a failed request in the same way.

/**
 * The status of the failed response that an error stands for, if any. The error may be a `Response`, or come from a
 * wrapper of `fetch`. Some wrappers report a network error as the status 0.
 * @internal
 * @param {any} error
 * @returns {number | undefined}
 */
export function statusOf(error) {
  const statuses = [error?.status, error?.statusCode, error?.response?.status];
  return statuses.find((status) => Number.isInteger(status) && status >= 300 && status < 600);
}

/** Whether the same request may succeed later. @param {number} status @internal */
export function isTemporaryStatus(status) {
  return status >= 500 || status === 408 || status === 429;
}
