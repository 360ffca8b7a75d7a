package remedy

// AddPriorityLevel is the remedy for an installation without the optional priority level.
const AddPriorityLevel Remedy = "For production, see " + Manual + "operations/production.md#add-the-priority-level"
