/** The commit of each release, oldest first. */
export const commits = {
  "0.3.0": "6918a8fed81fa56baa1e8ce99c497e14d4864407",
  "0.4.0": "b750f5400f349ea5c2d8bf22799ce6eb66d21e43",
  "0.5.0": "8705dceb96dd5183628b250779bc91a666c3e06e",
};
