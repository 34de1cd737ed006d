export type Waiter = (isRenewed: boolean) => void;
