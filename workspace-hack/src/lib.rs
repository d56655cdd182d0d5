//! Pins the feature sets of shared dependencies, so that adding a user of one does not rebuild the others.
